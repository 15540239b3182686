# What CI runs, one recipe a stage. `just` alone lists them; without `just`, call .ci/run with the stage's name.

default:
    @just --list

# Everything CI does, in its order
ci:
    .ci/run

# The code is formatted
fmt:
    .ci/run fmt

# No warning anywhere
lint:
    .ci/run lint

# Licences, bans and sources of all dependencies
deny:
    .ci/run deny

# Known vulnerabilities; needs the advisory database
advisories:
    cargo deny check advisories

# All tests
test:
    .ci/run test

# Faults built in on purpose are found
planted:
    cargo test --workspace --test simulation planted

# schemathesis against a real server, a short run
schema:
    .ci/run schema

# The packages for other languages, against a real server
clients:
    .ci/run clients

# docs/reference/settings.md and config/rollcall.example.toml from the declarations of the settings
settings:
    cargo run -p rollcall-config --example write_reference

# What is published: the program with its licences, a Debian package, and checksums
dist:
    deploy/dist

# The files in deploy/, each by a tool of its kind, and tried with nodes on this machine
deploy:
    deploy/check

# What Rollcall costs beside Redis and etcd, in all scenarios or those named: docs/performance.md
compare *scenarios:
    deploy/program
    cargo build --profile dist -p rollcall-tests --example compare
    target/dist/examples/compare {{scenarios}}
