# deploy/container/build.sh fills root/ and makes this image.
FROM scratch
COPY root/ /
ENTRYPOINT ["/usr/local/bin/entrypoint"]
