"""The formats of stored state: `versions.py` numbers them, and `migrations.py` converts them."""
