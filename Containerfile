# An image with vtopd, vtopctl and CA certificates. See docs/install.md.
#   make static && podman build -t vtop -f Containerfile bin/static
FROM scratch
COPY root /
COPY vtopd vtopctl /usr/bin/
COPY --chown=65532:65532 data /var/lib
USER 65532:65532
ENV PATH=/usr/bin VTOP_DATA_DIR=/var/lib/vtop
WORKDIR /var/lib/vtop
VOLUME /var/lib/vtop
EXPOSE 9092 9640 9641 9641/udp 9642
ENTRYPOINT ["/usr/bin/vtopd"]
