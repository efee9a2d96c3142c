package delivery

import (
	"context"
	"fmt"
	"strings"

	"sluice/core/coordinator"
	"sluice/core/meta"
	"sluice/core/peer"
	"sluice/core/share"
)

// DescribePositions returns the positions of a group.
func (s *Service) DescribePositions(ctx context.Context, group string) ([]share.Described, error) {
	resp, err := call[share.DescribeResponse](ctx, s, share.Describe{Group: group})
	return resp.Partitions, err
}

// ChangePositions applies a share.Reset or a share.Forget, and returns the coordinator's Kafka error code.
func (s *Service) ChangePositions(ctx context.Context, q share.Question) (int16, error) {
	resp, err := call[share.SaveResponse](ctx, s, q)
	if reset, ok := q.(share.Reset); ok && err == nil {
		err = s.keepReset(ctx, reset)
	}
	return resp.Code, err
}

// ListPositions returns the positions that this node coordinates, at most limit for each coordinator, and the number of
// groups that were omitted.
func (s *Service) ListPositions(ctx context.Context, limit int) (groups []share.Listed, omitted int) {
	list := func(t coordinator.Ticket) share.Event { return share.List{Ticket: t, Max: limit} }
	var requests []*coordinator.Request
	for _, t := range s.opts.Coordinators.Terms() {
		if !t.Loading() {
			requests = append(requests, t.Ask(ctx, list))
		}
	}
	for _, r := range requests {
		if resp, err := r.Wait(ctx); err == nil { // otherwise another node coordinates these groups now
			groups = append(groups, resp.(share.ListResponse).Groups...)
			omitted += resp.(share.ListResponse).Left
		}
	}
	return groups, omitted
}

func (s *Service) handlePositionRequests() {
	handle[share.Open, share.OpenResponse](s)
	handle[share.Save, share.SaveResponse](s)
	peer.Handle(s.opts.Host.Requests(), orderedSaveRequest,
		func(ctx context.Context, _ meta.NodeID, q *orderedSave) (share.SaveResponse, error) {
			q.Save.Sequence = q.Sequence
			return callLocal[share.SaveResponse](ctx, s, q.Save)
		})
	handle[share.Describe, share.DescribeResponse](s)
	handle[share.Reset, share.SaveResponse](s)
	handle[share.Forget, share.SaveResponse](s)
}

// handle serves one type of request from other nodes.
func handle[Q share.Question, R any](s *Service) {
	var q Q
	peer.Handle(s.opts.Host.Requests(), requestName(q), func(ctx context.Context, _ meta.NodeID, q *Q) (R, error) {
		return callLocal[R](ctx, s, *q)
	})
}

// requestName returns the name of a request between nodes, such as "share open".
func requestName(q share.Question) string {
	_, name, _ := strings.Cut(fmt.Sprintf("%T", q), ".")
	return "share " + strings.ToLower(name)
}

// call sends a request to the share coordinator of its group, on whichever node that runs.
func call[R any](ctx context.Context, s *Service, q share.Question) (resp R, err error) {
	node, err := s.opts.Broker.Coordinator(ctx, q.Of())
	switch {
	case err != nil:
		return resp, err
	case node == s.opts.Host.Self():
		return callLocal[R](ctx, s, q)
	}
	if err := s.send(ctx, node, q, &resp); err != nil {
		return resp, fmt.Errorf("call the share coordinator on node %d: %w", node, err)
	}
	return resp, nil
}

// orderedSave is a share.Save with its sequence number, which earlier releases cannot decode.
type orderedSave struct {
	Save     share.Save `cbor:"1,keyasint"`
	Sequence uint64     `cbor:"2,keyasint"`
}

const orderedSaveRequest = "share ordered save"

// send passes a request to another node. Those that may arrive late without harm can take a detour around a cut link.
func (s *Service) send(ctx context.Context, node meta.NodeID, q share.Question, resp any) error {
	host := s.opts.Host
	switch q := q.(type) {
	case share.Open, share.Describe:
		return host.Reach(ctx, node, requestName(q), q, resp)
	case share.Save:
		if host.Image().Level() >= meta.LevelRecovery {
			return host.Reach(ctx, node, orderedSaveRequest, orderedSave{q, q.Sequence}, resp)
		}
	}
	return host.Peers().Call(ctx, node, requestName(q), q, resp)
}

// callLocal sends a request to a coordinator of this node. A save proves the leadership by its write; for all other
// requests the leadership is verified.
func callLocal[R any](ctx context.Context, s *Service, q share.Question) (resp R, err error) {
	request := s.opts.Coordinators.Ask(ctx, q.Of(), q.With)
	wait := request.WaitVerified
	if _, saves := q.(share.Save); saves {
		wait = request.Wait
	}
	result, err := wait(ctx)
	if err != nil {
		return resp, err
	}
	return result.(R), nil
}
