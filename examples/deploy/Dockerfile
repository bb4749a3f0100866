# The image with ops and slotmesh-exporter. Build it in the root of the repository:
#
#   docker build -f examples/deploy/Dockerfile -t slotmesh .
FROM golang:1.27.5 AS build
WORKDIR /src
COPY . .
ENV CGO_ENABLED=0 GOFLAGS=-buildvcs=false
RUN go build -o /out/ ./examples/ops
RUN go build -C admin/exporter -o /out/ ./cmd/slotmesh-exporter

FROM debian:13.6-slim
COPY --from=build /out/ /usr/local/bin/
USER 999:999
CMD ["slotmesh-exporter", "-listen", ":9122"]
