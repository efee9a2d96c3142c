package uplink

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/systopic"
)

const internalReason = "it is an internal topic, which does not accept readings"

// CheckTopic returns why no reading may be written to topic, or nil. reserved are further topics of Sluice's own.
func CheckTopic(topic string, reserved []string) error {
	if systopic.Is(topic) || slices.Contains(reserved, topic) {
		return errors.New(internalReason)
	}
	return nil
}

// reserved reports whether topic is one of Sluice's own. That depends on the name alone, so no metadata can change it,
// and the cluster is not asked about such a topic, which could create it.
func (u *Uplink) reserved(topic string) bool { return CheckTopic(topic, u.o.Reserved) != nil }

// forbid notes that a topic's records go to the dead-letter topic.
func (u *Uplink) forbid(name, reason string) {
	if old := u.cluster.topics[name]; old == nil || !old.impossible {
		u.o.Logger.Warn("uplink: a topic cannot be written to; its records go to the dead-letter topic", "topic", name,
			"reason", reason)
	}
	u.cluster.topics[name] = &topicInfo{impossible: true, reason: reason}
}

// explained brings the reason for which the cluster does not make a topic.
type explained struct{ name, reason string }

func (e explained) apply(u *Uplink) error {
	delete(u.cluster.asking, e.name)
	u.forbid(e.name, e.reason)
	for _, l := range u.lanes {
		l.blocked = false
	}
	return nil
}

// explain asks why a topic cannot be made, for metadata only brings a code: a name with a point collides with one that has '_' in its place, for instance.
func (u *Uplink) explain(name string, cause error) {
	if old := u.cluster.topics[name]; u.cluster.asking[name] || old != nil && old.impossible {
		return
	}
	u.cluster.asking[name] = true
	req := kmsg.NewPtrCreateTopicsRequest()
	req.ValidateOnly, req.TimeoutMillis = true, int32(metadataTimeout.Milliseconds())
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, -1, -1
	req.Topics = append(req.Topics, t)
	u.cluster.start(metadataTimeout, func(ctx context.Context) event {
		resp, err := req.RequestWith(ctx, u.cluster.client)
		return explained{name, reasonOf(resp, err, cause)}
	})
}

// reasonOf is the cluster's own text, where it gave one.
func reasonOf(resp *kmsg.CreateTopicsResponse, err, cause error) string {
	if err == nil && len(resp.Topics) == 1 {
		t := resp.Topics[0]
		if t.ErrorMessage != nil && *t.ErrorMessage != "" {
			return *t.ErrorMessage
		}
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
			cause = err
		}
	}
	if ke := (*kerr.Error)(nil); errors.As(cause, &ke) {
		return ke.Message + ": " + ke.Description
	}
	return cause.Error()
}

// whyNot tells why there cannot be a topic.
func (u *Uplink) whyNot(topic string) string {
	if u.reserved(topic) {
		u.warn("reserved "+topic, "uplink: records for an internal topic go to the dead-letter topic", "topic", topic)
		return internalReason
	}
	if info := u.cluster.topics[topic]; info != nil && info.reason != "" {
		return info.reason
	}
	return "the topic cannot be created"
}
