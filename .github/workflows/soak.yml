name: Soak

on:
  schedule:
    - cron: "17 2 * * 6" # every Saturday
  workflow_dispatch:

permissions:
  contents: read

jobs:
  parts:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        run: echo "names=$(.ci/soak -list | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"

  soak: # together, the parts take longer than a job may
    needs: parts
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    container:
      image: golang:1.27-bookworm
      # --init reaps the servers that tests kill. The rest lets .ci/deploy and some tests create namespaces, and mount files there.
      options: --init --cap-add SYS_ADMIN --cap-add NET_ADMIN --security-opt apparmor=unconfined
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # a test builds a released client
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2 # .ci/servers installs newer servers with it
        with:
          init-shell: none
      - run: .ci/run make soak PARTS=${{ matrix.part }}

  newest: # users may build with versions that go.mod does not name: see "What we assume of go-redis" in docs/contributing/architecture.md
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: golang:latest
      options: --init # reaps the servers that tests kill
    env:
      GOFLAGS: -buildvcs=false # git refuses a clone that belongs to another user
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: go version
      - run: go get github.com/redis/go-redis/v9@latest && go mod tidy
      - run: .ci/run .ci/check quick goredis
