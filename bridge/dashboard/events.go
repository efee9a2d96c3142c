package dashboard

import (
	"bufio"
	"bytes"
	"reflect"
	"slices"

	"github.com/valyala/fasthttp"

	"sluice/bridge/internal/access/grant"
)

// events streams frames to one browser until it goes, is cut off, or gets another scope.
func (d *Dashboard) events(ctx *fasthttp.RequestCtx, user *session) {
	scope, err := grant.Require(ctx, grant.View)
	if err != nil {
		failWith(ctx, err)
		return
	}
	frames := d.hub.join()
	if frames == nil {
		ctx.Response.Header.Set("Retry-After", "5")
		ctx.Error("too many browsers are connected", fasthttp.StatusServiceUnavailable)
		return
	}
	var first []byte
	scoped := &scopedStream{Dashboard: d, scope: scope}
	if !scope.All() {
		first = scoped.next()
	} else if first = d.hub.snapshot(func() frame { return d.withFaults(d.model.snapshot()) }); d.o.Alerts != nil {
		first = append(first, event("alerts", d.o.Alerts.List())...)
	}
	ctx.SetContentType("text/event-stream")
	ctx.Response.Header.Set("Cache-Control", "no-store")
	ctx.Response.Header.Set("X-Accel-Buffering", "no") // nginx would keep events back until it has some kilobytes
	ctx.SetBodyStreamWriter(func(w *bufio.Writer) {
		defer d.hub.leave(frames)
		for b, ok := first, true; ok && d.stillViews(user, scope); {
			if _, err := w.Write(b); err != nil || w.Flush() != nil {
				return
			}
			if b, ok = <-frames; !scope.All() {
				b = scoped.after(b)
			}
		}
	})
}

// scopedStream has the events of a browser that may view only some devices. The hub's events only set its pace.
type scopedStream struct {
	*Dashboard
	scope  grant.Scope
	sent   *frame // the snapshot that the browser is current with
	alerts []byte
}

// after returns the events that replace one of the hub.
func (s *scopedStream) after(shared []byte) []byte {
	if !bytes.HasPrefix(shared, []byte("event: frame")) {
		return s.nextAlerts()
	}
	return s.next()
}

func (s *scopedStream) next() []byte {
	now := s.scopedFrames.Get(s.scope, s.model.registry.Changes(), func() frame {
		return s.model.snapshotOf(s.model.visibleIn(s.scope))
	})
	name, f := "snapshot", now
	if s.sent != nil {
		name, f = "frame", changesOf(s.sent, now)
	}
	s.sent, f.Now = &now, s.model.now().UnixMilli()
	for _, fault := range s.faults() {
		f.Faults = append(f.Faults, Fault{Kind: fault.Kind, Since: fault.Since}) // details name topics and hosts
	}
	return append(encode(name, f), s.nextAlerts()...)
}

func (s *scopedStream) nextAlerts() []byte {
	alerts := s.alertsFor(s.scope)
	if alerts == nil {
		return nil
	}
	list := s.scopedAlerts.Get(s.scope, s.model.registry.Changes(), alerts.List)
	if bytes.Equal(list, s.alerts) {
		return nil
	}
	s.alerts = list
	return event("alerts", list)
}

// changesOf returns the frame that leads from one snapshot to the next.
func changesOf(old *frame, f frame) frame {
	sent, charts := map[deviceOut]bool{}, map[[2]string]seriesOut{}
	for _, d := range old.Latest {
		sent[d] = true
	}
	for _, s := range old.Series {
		charts[[2]string{s.Zone, s.Kind}] = s
	}
	f.Latest = slices.DeleteFunc(slices.Clone(f.Latest), func(d deviceOut) bool { return sent[d] })
	if reflect.DeepEqual(old.Cards, f.Cards) {
		f.Cards = nil
	}
	sameChart := func(a, b seriesOut) bool { return a.Zone == b.Zone && a.Kind == b.Kind }
	if reflect.DeepEqual(old.Layout, f.Layout) && slices.EqualFunc(old.Series, f.Series, sameChart) {
		f.Layout = nil
	}
	changed := []seriesOut{}
	for _, s := range f.Series {
		was, known := charts[[2]string{s.Zone, s.Kind}]
		if f.Layout == nil && reflect.DeepEqual(was, s) {
			continue
		}
		if known && len(was.Points) > 1 { // late readings may still change the point before the last
			from := was.Points[len(was.Points)-2].Time
			s.Points = slices.DeleteFunc(slices.Clone(s.Points), func(p pointOut) bool { return p.Time < from })
		}
		changed = append(changed, s)
	}
	f.Series = changed
	return f
}
