package dashboard

import (
	"github.com/valyala/fasthttp"

	"sluice/bridge/history"
	"sluice/bridge/internal/access/grant"
	"sluice/core/payload/decode"
	"sluice/core/payload/undecoded"
)

// problems is what /api/v1/problems returns: why messages, or parts of them, are not shown.
type problems struct {
	Undecoded   []undecoded.Entry `json:"undecoded"`
	Mappings    decode.Status     `json:"mappings"`
	ReadError   string            `json:"read_error,omitempty"`
	History     []undecoded.Entry `json:"history,omitempty"`
	LeftOut     history.LeftOut   `json:"history_left_out"`
	HideSamples bool              `json:"samples_hidden,omitempty"`
	// Restricted is set, and the rest is empty, for a caller who may view only some devices. Such messages have none.
	Restricted bool `json:"restricted,omitempty"`
}

func (d *Dashboard) writeProblems(ctx *fasthttp.RequestCtx, scope grant.Scope) {
	if !scope.All() {
		writeJSON(ctx, problems{Undecoded: []undecoded.Entry{}, Restricted: true})
		return
	}
	s, h := d.Status(), history.Status{}
	if d.o.History != nil {
		h = d.o.History.Status()
	}
	writeJSON(ctx, problems{s.Undecoded, s.Mappings, s.LastError, h.Omissions, h.LeftOut, d.o.HideSamples, false})
}
