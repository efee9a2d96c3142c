#!/usr/bin/env bash
# go test with the project's defaults. A failed test is never run again.
#   .ci/test.sh GO-TEST-FLAGS... PACKAGES
# TEST_FLAGS holds more flags, such as -v.
# Property tests start at the seed RAPID_SEED, so that every run tests the same cases; 0 selects a random seed.
export RAPID_SEED=${RAPID_SEED:-1}
# With this and -trimpath, as in the Makefile, a single test uses the same build cache.
export CGO_ENABLED=${CGO_ENABLED:-0}
# Tests must not use the developer's own cluster or login.
unset "${!SLUICE_SASL@}" "${!SLUICE_BRIDGE@}" SLUICE_{BOOTSTRAP,HTTP,REGISTRY,PROFILE}
export SLUICE_PROFILES=/dev/null/profiles.yaml
# shellcheck disable=SC2086
exec go test -trimpath -vet=off ${TEST_FLAGS:-} "$@" # `make check` runs go vet
