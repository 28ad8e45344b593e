# A static binary and the public certificate authorities, run by an unprivileged user. Build it from the
# root of the repository:
#
#   docker build -f docs/deploy/Dockerfile -t vertebra .

FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN docs/deploy/shipped go build -o /out/vertebra ./cmd/vertebra
# An empty volume gets its owner from the folder it is mounted on.
RUN mkdir -p /out/data /out/certs && chown 65532:65532 /out/data /out/certs && chmod 0700 /out/data /out/certs
# `vertebra dev` and `vertebra backup person` need a temporary directory.
RUN mkdir -p /out/root/tmp && chmod 1777 /out/root/tmp
RUN mkdir /out/root/licences && /out/vertebra licences >/out/root/licences/vertebra && \
    cat /usr/share/doc/ca-certificates/copyright >/out/root/licences/ca-certificates

FROM scratch
COPY --from=build /out/root/ /
# Webhooks, the keys of identity providers and --otlp use HTTPS and trust the CAs in this file.
# To use your own CAs, mount a file over it.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /out/vertebra /vertebra
COPY --from=build --chown=65532:65532 /out/data /data
COPY --from=build --chown=65532:65532 /out/certs /certs
USER 65532:65532
# FHIR, gRPC, raft, gossip. The operator's port stays inside the container.
EXPOSE 8080 9090 7080 7946/tcp 7946/udp
STOPSIGNAL SIGTERM
# Podman keeps the health check only if it builds with --format docker.
HEALTHCHECK --interval=5s --timeout=10s --start-period=2m CMD ["/vertebra", "ready"]
ENTRYPOINT ["/vertebra"]
CMD ["serve"]
