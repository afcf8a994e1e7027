"""The site's only table."""

from django.db import models


class Note(models.Model):
    """A text that a visitor has sent."""

    id = models.BigAutoField(primary_key=True)
    text = models.TextField()
