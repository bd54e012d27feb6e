"""Wagtail's own pages, and requests that take long."""

import time

from django.contrib.auth.models import Group
from django.core.files.base import ContentFile
from django.core.files.storage import default_storage
from django.http import HttpResponse, StreamingHttpResponse
from django.urls import path
from django.views.decorators.csrf import csrf_exempt
from wagtail.models import Page

from .urls import urlpatterns as of_wagtail

VERSION = "1"


def version(request):
    return HttpResponse(f"version {VERSION} with {Page.objects.count()} pages")


def alive(request):
    return HttpResponse("yes")


def note(request):
    return HttpResponse(Group.objects.create(name=request.GET["text"]).name)


def slow(request):
    time.sleep(25)
    return HttpResponse("done")


def stream(request):
    def lines():
        for second in range(20):
            yield f"{second}\n"
            time.sleep(1)

    return StreamingHttpResponse(lines(), content_type="text/event-stream")


@csrf_exempt
def upload(request):
    if request.method == "POST":
        default_storage.save("upload", ContentFile(request.body))
    return HttpResponse(str(default_storage.size("upload")))


urlpatterns = [*(path(view.__name__, view) for view in (version, alive, note, slow, stream, upload)), *of_wagtail]
