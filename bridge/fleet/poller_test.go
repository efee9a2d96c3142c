package fleet

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestPollerKeepsItsConnectionAndReplacesADeadOne(t *testing.T) {
	withCore(t, func(c *fakeCore) {
		dialed := make(chan net.Conn, 100)
		p := NewPoller(c.ListenAddrs(), []kgo.Opt{kgo.Dialer(func(ctx context.Context, n, addr string) (net.Conn, error) {
			conn, err := c.network.DialContext(ctx, n, addr)
			dialed <- conn
			return conn, err
		})})
		defer p.Close()
		poll := func() {
			c.must(p.Poll(c.Context(), func(ctx context.Context, s *Session) error {
				topic, err := s.Have(ctx, "t")
				if err == nil {
					_, err = s.Ends(ctx, topic)
				}
				return err
			}))
		}
		for range 10 {
			poll()
			time.Sleep(5 * time.Minute)
		}
		if len(dialed) != 1 {
			t.Fatalf("ten polls opened %d connections", len(dialed))
		}
		c.must((<-dialed).Close())
		poll()
		if len(dialed) != 1 {
			t.Errorf("the poll after a break opened %d connections", len(dialed))
		}
	})
}
