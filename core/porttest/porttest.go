// Package porttest reserves TCP ports for tests that need an address before a server starts, across its restarts, or
// with no server at all. A port that is found by listening and closing can meanwhile be assigned to any other socket.
package porttest

import (
	"strconv"
	"testing"
)

// Reserve returns a port on which nothing listens. On Linux, the system assigns it to no other socket until the test
// ends, but a server that sets SO_REUSEADDR, as those of package net do, can listen on it.
func Reserve(t testing.TB) int {
	t.Helper()
	port, release, err := reserve()
	if err != nil {
		t.Fatalf("reserve a port: %v", err)
	}
	t.Cleanup(release)
	return port
}

// ReserveForProcess is Reserve for a port that several tests use. It stays reserved until the process ends.
func ReserveForProcess() (int, error) {
	port, _, err := reserve()
	return port, err
}

// Address returns a reserved port as an address on 127.0.0.1.
func Address(t testing.TB) string {
	t.Helper()
	return "127.0.0.1:" + strconv.Itoa(Reserve(t))
}
