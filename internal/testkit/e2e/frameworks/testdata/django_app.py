"""The Django application that site_test.go describes. The arguments are its port and the proxies' URLs."""

import logging
import secrets
import sys
from urllib.request import urlopen

import manual_settings
from django.conf import settings
from django.core.servers.basehttp import WSGIRequestHandler, WSGIServer, run
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, JsonResponse
from django.urls import path

HOUR = 3600


def view(request: HttpRequest, steps: str) -> JsonResponse:
    session = request.session
    loaded = dict(session.items())
    for step in steps.split("/"):
        match step.split("="):
            case ["read"]:
                pass
            case ["resave"]:
                session.modified = True
            case ["set", name]:
                session[name] = session.get(name, 0) + 1
            case ["inflate"]:
                session["large"] = secrets.token_hex(1 << 20)
            case ["unset", name]:
                del session[name]
            case ["hours", hours]:
                session.set_expiry(int(hours) * HOUR)
            case ["logout" | "drop"]:
                session.flush()
            case ["rotate"]:
                session.cycle_key()
            case ["wait", name]:
                urlopen(f"{sys.argv[2]}/{name}", data=b"").close()
            case _:
                raise ValueError(f"unknown step {step}")
    return JsonResponse(loaded)


urlpatterns = [path("<path:steps>", view)]
settings.configure(
    ALLOWED_HOSTS=["127.0.0.1"],
    LOGGING_CONFIG=None,
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware", "django.middleware.common.CommonMiddleware"],
    ROOT_URLCONF=__name__,
    SECRET_KEY="test",
    SESSION_COOKIE_AGE=10 * HOUR,
    SESSION_SAVE_EVERY_REQUEST=True,
    **{name: value for name, value in vars(manual_settings).items() if name.isupper()},
)
logging.basicConfig(level=logging.ERROR)
WSGIServer.request_queue_size = 128
WSGIRequestHandler.disable_nagle_algorithm = True
run("127.0.0.1", int(sys.argv[1]), get_wsgi_application(), threading=True)
