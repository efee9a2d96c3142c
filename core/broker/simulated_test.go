package broker

import (
	"net"
	"testing"
	"testing/synctest"

	"sluice/core/internal/memnet"
)

// The network of the test clusters and their clients.
var (
	testListen = func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }
	testDial   = new(net.Dialer).DialContext
)

// simulated runs a test on simulated time and an in-memory network, so that a busy machine causes no timeouts and no
// elections. The files are real. The test must not be parallel, because the network is replaced for the whole package.
// The clock stops while a goroutine waits for a sync.Mutex, so the test hangs if the holder waits for a timer.
func simulated(t *testing.T, test func(*testing.T)) {
	listen, dial := testListen, testDial
	defer func() { testListen, testDial = listen, dial }()
	network := new(memnet.Network)
	testListen, testDial = network.Listen, network.Dial
	synctest.Test(t, test)
}
