#!/usr/bin/env bash
# go test with the project's defaults. A failed test is never run again.
#   .ci/test.sh GO-TEST-FLAGS... PACKAGES
# Property tests start at the seed RAPID_SEED, so that every run tests the same cases; 0 selects a random seed.
export RAPID_SEED=${RAPID_SEED:-1}
exec go test -vet=off "$@" # `make check` runs go vet
