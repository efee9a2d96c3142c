package replica

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"sluice/core/meta"
	"sluice/core/peer"
)

func TestRequestsGoAroundACutLink(t *testing.T) {
	runDrill(t, 3, func(d *drill) {
		d.all[1].stop()
		o, blocked := d.all[1].o, d.all[2].Addr()
		o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == blocked {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return d.network.Dial(ctx, network, addr)
		}
		m := start(d.t, o)
		for _, limit := range []time.Duration{2 * time.Second, time.Millisecond} { // the second knows the detour
			ctx, cancel := context.WithTimeout(d.t.Context(), limit)
			var r nodeReport
			if err := m.Reach(ctx, 3, "overview", struct{}{}, &r); err != nil || r.Server != d.all[2].Server() {
				d.t.Errorf("within %v: a response from %v, %v", limit, r.Server, err)
			}
			cancel()
		}
		renew := map[int]any{1: 99, 2: meta.Server{Node: 1}}
		if err := m.Reach(d.t.Context(), 3, "renew", renew, nil); !errors.Is(err, peer.ErrNotLeader) {
			d.t.Errorf("a relayed error: %v", err)
		}
	})
}
