package query

import (
	"context"
	"maps"
	"slices"

	"sluice/bridge/internal/access/grant"
)

// visible is the part of the history that is in a scope.
type visible struct {
	directory *directory
	measures  []string
}

// scopedHistory names only the measures of a scope. Requests read only the devices of their directory.
type scopedHistory struct {
	history
	measures []string
}

func (h scopedHistory) Measures() []string { return h.measures }

// snapshotFor returns what the caller of a request may view.
func (s *Server) snapshotFor(ctx context.Context) (*snapshot, error) {
	view, err := s.storedFor(ctx)
	if err == nil {
		s.addCalculated(view, grant.From(ctx).Scope(grant.View))
	}
	return view, err
}

// storedFor is snapshotFor without calculated measures.
func (s *Server) storedFor(ctx context.Context) (*snapshot, error) {
	scope, err := grant.Require(ctx, grant.View)
	if err != nil {
		return nil, err
	}
	view, err := s.snapshot()
	if err != nil || scope.All() {
		return view, err
	}
	registry := s.archive.Catalog().Registry()
	part := s.scopes.Get(scope, registry.Changes(), func() visible {
		devices, measures := []*device{}, map[string]bool{}
		for _, d := range view.directory.all {
			if !d.isIn(scope, registry) {
				continue
			}
			devices = append(devices, d)
			for _, measure := range view.measuresOf(d) {
				measures[measure] = true
			}
		}
		return visible{newDirectory(devices), slices.Sorted(maps.Keys(measures))}
	})
	view.directory, view.history = part.directory, scopedHistory{view.history, part.measures}
	return view, nil
}
