package sim

import (
	"context"
	"fmt"
	"hash/crc64"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"
)

// trace is the log of a run. Lines are formatted whether or not they are printed, so printing cannot change a run.
type trace struct {
	began time.Time
	out   io.Writer
	hash  uint64
	line  []byte
}

var traceTable = crc64.MakeTable(crc64.ECMA)

func (t *trace) write(source, text string) {
	t.line = fmt.Appendf(t.line[:0], "%11.6f %-7s %s\n", time.Since(t.began).Seconds(), source, text)
	t.hash = crc64.Update(t.hash, traceTable, t.line)
	_, _ = t.out.Write(t.line) // there is no other place to report an error
}

// mix adds an event to the hash without printing it.
func (t *trace) mix(value int) {
	const prime = 1099511628211
	t.hash = ((t.hash^uint64(time.Since(t.began)))*prime ^ uint64(value)) * prime
}

// handler writes a machine's log to the trace, and shows it to the checks.
type handler struct {
	m     *machine
	attrs []slog.Attr
}

func (w *world) logger(m *machine) *slog.Logger { return slog.New(handler{m: m}) }

func (handler) Enabled(context.Context, slog.Level) bool { return true }

func (h handler) WithGroup(string) slog.Handler { return h }

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.m, slices.Concat(h.attrs, attrs)}
}

func (h handler) Handle(_ context.Context, r slog.Record) error {
	e := event{m: h.m, message: r.Message, attrs: slices.Clip(h.attrs)}
	for a := range r.Attrs {
		e.attrs = append(e.attrs, a)
	}
	var text strings.Builder
	text.WriteString(r.Level.String() + " " + r.Message)
	for _, a := range e.attrs {
		if a.Key != "component" {
			text.WriteString(" " + a.Key + "=" + printable(a.Value.Resolve()))
		}
	}
	e.text = text.String()
	h.m.w.trace.write(h.m.name, e.text)
	h.m.w.observe(e)
	return nil
}

// printable formats a value without memory addresses, which differ between runs.
func printable(v slog.Value) string {
	text := v.String()
	if v.Kind() == slog.KindAny && strings.Contains(text, "0x") {
		if _, ok := v.Any().(error); !ok {
			return fmt.Sprintf("(%T)", v.Any())
		}
	}
	return text
}

// event is a line of a machine's log.
type event struct {
	m             *machine
	message, text string
	attrs         []slog.Attr
}

func (e event) attr(key string) string {
	for _, a := range e.attrs {
		if a.Key == key {
			return a.Value.String()
		}
	}
	return ""
}
