"""A Django site that keeps public media and private files in the bucket `site`. The argument is the
endpoint, and the environment has the access key."""
import os
import sys
import urllib.error
import urllib.request

import django
from django.conf import settings
from django.core.files.base import ContentFile


def download(url: str) -> bytes | int:
    """The content, or the status of the refusal."""
    try:
        with urllib.request.urlopen(url, timeout=60) as response:
            return bytes(response.read())
    except urllib.error.HTTPError as error:
        return error.code


def main() -> None:
    settings.configure(
        AWS_S3_ENDPOINT_URL=sys.argv[1],
        AWS_STORAGE_BUCKET_NAME="site",
        AWS_DEFAULT_ACL="public-read",
        AWS_QUERYSTRING_AUTH=False,
        AWS_S3_FILE_OVERWRITE=False,
        AWS_S3_OBJECT_PARAMETERS={"CacheControl": "max-age=60"},
    )
    django.setup()
    from storages.backends.s3 import S3Storage  # reads the settings

    media = S3Storage(location="media")
    name = media.save("cats/é 1.png", ContentFile(b"picture"))
    assert download(media.url(name) + "?v=3") == b"picture"
    assert media.save(name, ContentFile(b"another")) != name
    assert (media.size(name), media.listdir("")) == (7, (["cats"], []))
    film = os.urandom(11 * 2**20)
    with media.open("film.mp4", "wb") as file:  # a multipart upload
        file.write(film)
    assert download(media.url("film.mp4")) == film
    media.delete(name)
    assert not media.exists(name)

    private = S3Storage(location="bills", default_acl="private", querystring_auth=True)
    signed = private.url(private.save("1.pdf", ContentFile(b"bill")))
    assert (download(signed), download(signed.partition("?")[0])) == (b"bill", 403)


if __name__ == "__main__":
    main()
