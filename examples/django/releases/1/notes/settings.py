"""Django's settings. The secrets come from a file that is not part of the release."""

import json
from pathlib import Path

BASE_DIR = Path(__file__).resolve().parent.parent
secrets = json.loads(Path("/etc/notes-secrets.json").read_text())

SECRET_KEY = secrets["secret_key"]
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": secrets["database_host"],
        "NAME": "notes",
        "USER": "notes",
        "PASSWORD": secrets["database_password"],
    }
}
CELERY_BROKER_URL = "redis://127.0.0.1:6380"

# A real site lists its own names here, and 127.0.0.1 for the readiness check.
ALLOWED_HOSTS = ["*"]
INSTALLED_APPS = ["notes"]
ROOT_URLCONF = "notes.urls"

# Without DEBUG, Django would not write the errors of a view to Supervisor's log.
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"console": {"class": "logging.StreamHandler"}},
    "root": {"handlers": ["console"]},
}
