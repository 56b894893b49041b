# "make image" builds this image. The build context contains the static binary, the licences and an empty directory.
FROM scratch
COPY cartwheel /usr/bin/cartwheel
COPY licenses /usr/share/doc/cartwheel
# A new volume inherits the owner of its mount point in the image.
COPY --chown=65532:65532 empty /data
COPY --chown=65532:65532 empty /tmp
USER 65532:65532
EXPOSE 8098 8099
# Swarm resolves only the names of healthy containers, so a check of readiness would keep a new cluster from forming there.
ENV CARTWHEEL_PROBE=live
# The start period covers a slow start, and ends with the first successful check.
HEALTHCHECK --interval=10s --timeout=10s --start-period=2m CMD ["/usr/bin/cartwheel", "probe"]
ENTRYPOINT ["/usr/bin/cartwheel"]
CMD ["--help"]
