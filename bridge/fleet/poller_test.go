package fleet

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/client"
)

func TestPollerKeepsItsConnectionAndReplacesADeadOne(t *testing.T) {
	withCore(t, func(c *fakeCore) {
		dialed := make(chan net.Conn, 100)
		d := client.Dialer{Open: func(ctx context.Context, n, addr string) (net.Conn, error) {
			conn, err := c.network.DialContext(ctx, n, addr)
			dialed <- conn
			return conn, err
		}}
		p := NewPoller(c.ListenAddrs(), []kgo.Opt{kgo.Dialer(d.Dial)})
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
		for range 288 {
			poll()
			time.Sleep(5*time.Minute + time.Second) // a refresh during a poll may connect
		}
		if len(dialed) != 1 {
			t.Fatalf("a day of polls opened %d connections", len(dialed))
		}
		c.must((<-dialed).Close())
		poll()
		if len(dialed) != 1 {
			t.Errorf("the poll after a break opened %d connections", len(dialed))
		}
	})
}
