package uplink

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// settingsEvery is how often topics are asked for their settings again.
const settingsEvery = time.Hour

// The settings of a topic that decide about readings.
const (
	maxMessageBytes = "max.message.bytes"
	retentionMs     = "retention.ms"
	cleanupPolicy   = "cleanup.policy"
)

// arrivalsFeature is what a Sluice core tells that counts retention.ms from a record's arrival. Kafka counts from the record's own time.
const arrivalsFeature = "sluice.arrivals"

// topicSettings brings them by topic. Where asking is not allowed nothing comes.
type topicSettings map[string]map[string]string

func (s topicSettings) apply(u *Uplink) error {
	for topic, settings := range s {
		if n, err := strconv.Atoi(settings[maxMessageBytes]); err == nil && n > 0 && u.o.TopicSize != nil {
			u.o.TopicSize(topic, n)
		}
		ms, err := strconv.ParseInt(settings[retentionMs], 10, 64)
		if err != nil || ms < 0 || !strings.Contains(settings[cleanupPolicy], "delete") {
			ms = 0
		}
		u.settings[topic] = time.Duration(min(ms, int64(365*24*time.Hour/time.Millisecond)*100)) * time.Millisecond
	}
	return nil
}

// askSettings asks for the topics that the uplink knows, now and then and when there are new ones. The answer takes some bytes for each.
func (u *Uplink) askSettings(now time.Time) {
	if u.offline {
		return
	}
	if now.Sub(u.settingsAt) >= settingsEvery {
		u.settingsAt = now
		clear(u.settings)
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	for name, info := range u.cluster.topics {
		if _, asked := u.settings[name]; asked || info == nil || info.impossible {
			continue
		}
		u.settings[name] = 0
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName, r.ConfigNames = kmsg.ConfigResourceTypeTopic, name, []string{maxMessageBytes, retentionMs, cleanupPolicy}
		req.Resources = append(req.Resources, r)
	}
	if len(req.Resources) == 0 {
		return
	}
	u.cluster.start(metadataTimeout, func(ctx context.Context) event {
		found := topicSettings{}
		resp, err := req.RequestWith(ctx, u.cluster.client)
		if err != nil {
			return found
		}
		late := u.cluster.keepsLate(ctx)
		for _, r := range resp.Resources {
			found[r.ResourceName] = map[string]string{}
			for _, c := range r.Configs {
				if c.Value != nil && !(late && c.Name == retentionMs) {
					found[r.ResourceName][c.Name] = *c.Value
				}
			}
		}
		return found
	})
}

// keepsLate tells whether the cluster keeps readings that come late as long as others.
func (c *cluster) keepsLate(ctx context.Context) bool {
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, c.client)
	return err == nil && slices.ContainsFunc(resp.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool { return f.Name == arrivalsFeature })
}

// watchRetention raises an alarm when all readings of a batch that has arrived are older than their topic keeps them: they are deleted at the next opportunity.
func (u *Uplink) watchRetention(topic string, b *batch) {
	keeps := u.settings[topic]
	newest := b.wire.MaxTimestamp()
	if keeps <= 0 || newest < 0 || time.Since(time.UnixMilli(newest)) < keeps {
		return
	}
	u.m.expired.Add(int(b.plan.Count))
	u.alarm("retention of "+topic,
		fmt.Sprintf("readings dated %s UTC or earlier were sent to topic %s and may be deleted at once, "+
			"because they are older than the topic's retention of %v (retention.ms)",
			time.UnixMilli(newest).UTC().Format(time.DateTime), topic, keeps))
}
