package decode

import (
	"context"

	"sluice/core/payload"
	"sluice/core/payload/devicelist"
)

// Resolver attributes readings to the devices of a registry. Package inventory implements it.
type Resolver interface {
	// Resolve is the last step of Decode, and must also apply the device list. It does no I/O.
	Resolve(m *payload.Message, list *devicelist.List, out *Result)
	// Await returns nil once Resolve may be called. After an error, the records must be read again later.
	Await(ctx context.Context) error
}

// WithResolver returns a Source whose decoders resolve their readings. It must be called before s is used, and s must
// not be used afterwards.
func (s *Source) WithResolver(resolver Resolver) *Source {
	if s == nil {
		s = Fixed(Default())
	}
	state := *s.state.Load()
	d := *state.decoder
	d.resolver, state.decoder = resolver, &d
	s.state.Store(&state)
	return s
}

// Resolver returns what was given to Source.WithResolver, or nil.
func (d *Decoder) Resolver() Resolver { return d.resolver }

func (d *Decoder) decodeAndResolve(m *payload.Message, out *Result) {
	plain := *d
	plain.resolver, plain.devices = nil, nil // the resolver needs the zones that the devices report
	plain.Decode(m, out)
	d.resolver.Resolve(m, d.devices, out)
}
