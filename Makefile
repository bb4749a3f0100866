# make lists the targets. The checks are in .ci/checks, and CI runs them too.

.DEFAULT_GOAL := help

BENCH ?= .
ARGS ?=
PACKAGES ?= ./...
PLATFORMS ?= linux/amd64 linux/386 darwin/arm64 windows/amd64

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-14s%s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: check
check: ## the checks that CI runs; CHECKS='lint race' selects
	@.ci/check $(CHECKS)

.PHONY: fmt
fmt: ## format every file
	gofmt -l -w .

.PHONY: vet
vet: ## go vet, every module
	@.ci/check vet

.PHONY: api
api: ## CHANGELOG.md lists each incompatible change of the API
	@.ci/check api

.PHONY: docs
docs: ## the Go blocks of all pages compile, and their links resolve
	go test -C internal/testing/doccheck -count=1 .

.PHONY: cross
cross: ## compile every module with its tests for other systems; PLATFORMS='windows/amd64' selects
	@for platform in $(PLATFORMS); do \
		for mod in $$(find . -name go.mod -not -path '*/testdata/*' -not -path '*/tools/*'); do \
			echo "$$platform $${mod%/go.mod}"; \
			GOOS=$${platform%/*} GOARCH=$${platform#*/} go vet -C "$${mod%/go.mod}" -tags integration ./... || exit; \
		done; \
	done

.PHONY: lint
lint: ## staticcheck, every module
	@.ci/check lint

.PHONY: vuln
vuln: ## govulncheck; outside CI, it passes if the vulnerability database cannot be reached
	@.ci/check vuln

.PHONY: test
test: ## go test, root module: the tests that need only Go
	@.ci/check quick

.PHONY: integration
integration: ## go test, root module, with the integration tests; fails without a redis-server
	go test -tags integration ./...

.PHONY: race
race: ## go test with the race detector, for the client, admin and clustertest; fails without a redis-server
	@.ci/check race

.PHONY: servers
servers: ## the tests on real servers, on Valkey 9.1 and Redis 8.8, and a short form on Redis 6.2 and Kvrocks; needs micromamba, or SLOTMESH_SERVERS=path:path
	@.ci/check newer older

.PHONY: deploy
deploy: ## check the recipes in examples/deploy, and run their commands in network namespaces; needs Debian, micromamba and root
	@.ci/check deploy

.PHONY: node-clients
node-clients: ## run ioredis and node-redis on embedded nodes; needs Node.js and npm
	cd internal/testing/ecosystem/testdata/node && npm install --no-package-lock --ignore-scripts
	go test -C internal/testing/ecosystem -tags integration -count=1 -run JavaScript -v .

.PHONY: fuzz
fuzz: ## run every fuzz target for FUZZTIME each, 10s by default
	@FUZZTIME=$${FUZZTIME:-10s} .ci/check fuzz

.PHONY: soak
soak: ## the tests at full length and size; takes hours; PARTS='floor race' selects, see .ci/soak
	@.ci/soak $(PARTS)

.PHONY: bench
bench: ## the survey: every feature beside the best other client or tool, in one table; about 10 minutes; ARGS='-only ^batch.MGet -v' selects, see go doc -C internal/testing/benchmarks ./survey
	@go run -C internal/testing/benchmarks ./survey $(ARGS)

.PHONY: bench-compare
bench-compare: ## judge a change: services and microbenchmarks beside other commits and clients; the services alone take an hour; ARGS='-only ^handlers -against HEAD' selects, see go doc -C internal/testing/benchmarks
	go run -C internal/testing/benchmarks . $(ARGS)

.PHONY: sweep
sweep: ## compare cross-slot MGET and MSET of three sizes with other clients and with raw sockets; SVG=sweep.svg also draws them
	go run -C internal/testing/benchmarks . -sweep -only '^m[gs]et(10/64B|1000/64B|20/100KB)/' -slice 100ms $(if $(SVG),-svg '$(abspath $(SVG))') $(ARGS)

.PHONY: reshard
reshard: ## compare with other clients how long slots take to move while callers read and write 100 keys per call; needs redis-cli
	go run -C internal/testing/benchmarks . -reshard $(ARGS)

.PHONY: overload
overload: ## compare with other clients how many calls succeed in time at an overloaded node; under 4 minutes; SVG=docs/overload.svg also draws them
	go run -C internal/testing/benchmarks . -overload $(if $(SVG),-svg '$(abspath $(SVG))') $(ARGS)

.PHONY: faults
faults: ## compare with other clients what callers notice of killed, hung and unreachable nodes, failovers and reshards; about 90 minutes; ARGS='-rounds 1 -only ^killed/' selects, see go doc ./internal/testing/benchmarks/faults
	go run -C internal/testing/benchmarks ./faults $(ARGS)

.PHONY: gossip
gossip: ## simulate what the cluster bus costs with 10 to 2,000 nodes; 2,000 nodes need about 15 GB of memory; ARGS='-nodes 10,100 -svg gossip.svg' selects
	GOGC=25 go run ./internal/cmd/gossipcost $(ARGS)

.PHONY: microbench
microbench: ## go test -bench; BENCH='Get' selects benchmarks, PACKAGES=./slotmap packages
	go test -tags integration -run '^$$' -bench '$(BENCH)' -benchmem $(PACKAGES)

.PHONY: cover
cover: ## test coverage of all packages of the root module, written to cover.out
	go test -tags integration -coverpkg=./... -coverprofile=cover.out ./...
	go tool cover -func=cover.out | tail -n 1

.PHONY: generate
generate: ## write the command tables, from what the server at REDIS_ADDR=host:port says about its commands
ifndef REDIS_ADDR
	$(error REDIS_ADDR is not set. Start a redis-server without modules and run: make generate REDIS_ADDR=127.0.0.1:6379)
endif
	cd internal/client/command && go run -tags integration ./internal/gentable -addr $(REDIS_ADDR)
	cd internal/refnode/command && go run -tags integration ./internal/gentable -addr $(REDIS_ADDR)

.PHONY: quickstart
quickstart: ## run examples/quickstart on an embedded cluster, or on ADDRS=host:port,...; MIGRATE=1 also moves a slot
	go run ./examples/quickstart $(if $(ADDRS),-addrs $(ADDRS)) $(if $(MIGRATE),-migrate)

.PHONY: cluster
cluster: ## run an embedded cluster on ports 7000 to 7005, for clients in any language; Ctrl-C stops it
	go run ./examples/cluster

.PHONY: release
release: ## prepare the release VERSION=v0.1.0, and print the commands that publish it
	@.ci/release $(VERSION)

.PHONY: rehearse
rehearse: ## make a release in a temporary clone, and install it from there; up to an hour
	@.ci/release-test

.PHONY: tidy
tidy: ## go mod tidy, every module
	find . -name go.mod -not -path '*/testdata/*' | while read -r mod; do (cd "$$(dirname "$$mod")" && go mod tidy) || exit; done
