"""A Django site that stores notes, with the help of a Celery worker."""
