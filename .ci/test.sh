#!/usr/bin/env bash
# go test with the project's defaults. A failed test is never run again.
#   .ci/test.sh GO-TEST-FLAGS... PACKAGES
# TEST_FLAGS holds more flags, such as -v.
# Property tests start at the seed RAPID_SEED, so that every run tests the same cases; 0 selects a random seed.
export RAPID_SEED=${RAPID_SEED:-1}
# shellcheck disable=SC2086
exec go test -vet=off ${TEST_FLAGS:-} "$@" # `make check` runs go vet
