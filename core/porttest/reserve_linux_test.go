package porttest

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestReservedPortsAreDistinctAndUsable(t *testing.T) {
	seen := map[string]bool{}
	for range 500 { // ports that were released would repeat
		address := Address(t)
		if seen[address] {
			t.Fatalf("%s was assigned twice", address)
		}
		seen[address] = true
	}
	address := Address(t)
	for range 2 {
		if _, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("a connection without a server: %v", err)
		}
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		_ = l.Close()
	}
}
