"""The site's only page."""

from django.conf import settings
from django.http import HttpResponse, JsonResponse
from django.urls import path

from notes.models import Note
from notes.tasks import save_note


def index(request):
    """Pass a new note to the worker, or return the release's name and the latest notes."""
    if request.method == "POST":
        save_note.delay(request.POST["text"])
        return HttpResponse("queued\n", status=202)

    latest = Note.objects.order_by("-id").values()[:10]
    return JsonResponse({"release": settings.BASE_DIR.name, "notes": list(latest)})


urlpatterns = [path("", index)]
