"""The changes to the database, as written by `manage.py makemigrations`."""
