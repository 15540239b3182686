# Development tasks; `just` lists them. CI stages can also be run directly, with `.ci/run STAGE`.

default:
    @just --list

# Run all CI stages
ci:
    .ci/run

# Run the short check, which needs no root
quick:
    .ci/quick

# Check formatting
fmt:
    .ci/run fmt

# Compile with Clippy; warnings are errors
lint:
    .ci/run lint

# Check dependency licenses, bans and sources, and advisories if their database is reachable
deny:
    .ci/run deny

# Check for known vulnerabilities; needs the advisory database
advisories:
    .ci/run advisories

# Run all tests
test:
    .ci/run test

# Run the simulation's extended tests, or the seeds that the arguments select: docs/fault-testing.md
simulate *args:
    EXTENDED_TESTS=1 cargo test --workspace --bin simulation -- {{args}}

# Check that the simulation catches its injected bugs
injected-bugs:
    EXTENDED_TESTS=1 cargo test --workspace --bin simulation injected_bug

# Unpack the saved fuzz inputs into fuzz/corpus/, where `cargo fuzz` reads them
fuzz-unpack:
    fuzz/pack.py unpack

# Add the inputs in fuzz/corpus/ to the saved ones in fuzz/inputs/
fuzz-pack:
    fuzz/pack.py pack

# Run Schemathesis briefly against a server
schema:
    .ci/run schema

# Lint and test all clients and SDKs against a server
clients:
    .ci/run clients conformance

# Run the conformance suite for one directory of clients/; takes `--only PATTERN` and `--inject-bug`
[positional-arguments]
conformance client *args:
    [ -n "${ROLLCALL:-}" ] || cargo build --bin rollcall
    shift && ROLLCALL="${ROLLCALL:-${CARGO_TARGET_DIR:-target}/debug/rollcall}" clients/conformance/run clients/{{client}}/conformance.json "$@"

# Take screenshots of the dashboard from a local cluster; `files` serves the page from a directory instead of the binary
screenshots binary output files="":
    clients/typescript/check install
    cd clients/typescript && npx esbuild test/support/screenshots.ts --bundle --packages=external --platform=node --format=esm \
        | ROLLCALL="{{absolute_path(binary)}}" CHROMIUM="${CHROMIUM:-$(command -v chromium)}" node --input-type=module - \
        "{{absolute_path(output)}}" "{{if files == "" { "" } else { absolute_path(files) } }}"

# Regenerate docs/reference/settings.md and config/rollcall.example.toml
settings:
    cargo run -p rollcall-config --example write_reference

# Regenerate docs/reference/openapi.json
openapi:
    UPDATE_OPENAPI=1 cargo test -p rollcall-tests --test quick reference::

# Regenerate the types of the server SDKs and the synchronous Python client
sdk:
    clients/generated/check update
    cd clients/go && go generate

# Build all release artifacts; `--binary FILE` skips the compilation
dist *args:
    deploy/dist {{args}}

# Test the built artifacts, and the chart on a local Kubernetes control plane; needs root
check-release:
    deploy/check-release artifacts
    deploy/check-release kubernetes

# Regenerate deploy/kubernetes/ and the root package.json
manifests:
    deploy/generate

# Validate the files in deploy/ and test them with local nodes
deploy:
    deploy/check

# Run benchmarks beside Redis, Centrifugo and etcd: docs/performance.md
compare *args:
    cargo build --release --bin rollcall
    cargo run --release -p rollcall-benchmarks -F tools -- {{args}}

# Inject faults into a cluster of real processes: docs/fault-testing.md
chaos *args:
    cargo build --release --bin rollcall
    cargo run --release -p rollcall-chaos -F tools -- {{args}}
