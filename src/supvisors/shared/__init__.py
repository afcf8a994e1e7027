"""Code that runs both inside supervisord and outside it."""
