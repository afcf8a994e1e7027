"""The Celery application and its task."""

import os

from celery import Celery
from django.apps import apps

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "notes.settings")
app = Celery("notes")
app.config_from_object("django.conf:settings", namespace="CELERY")


@app.task
def save_note(text):
    """Store a note in the database."""
    # The worker imports this module before Django has loaded the models.
    apps.get_model("notes", "Note").objects.create(text=text)
