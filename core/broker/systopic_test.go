package broker

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka/kcode"
	"sluice/core/systopic"
)

// topicChanges has every request that changes, truncates or deletes a topic.
func topicChanges(ctx context.Context, adm *kadm.Client, topic string) map[string]error {
	set := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "retention.ms", Value: new("1000")}}
	errs := map[string]error{}
	incremental, err := adm.AlterTopicConfigs(ctx, set, topic)
	one, _ := incremental.On(topic, nil)
	errs["IncrementalAlterConfigs"] = errors.Join(err, one.Err)
	whole, err := adm.AlterTopicConfigsState(ctx, set, topic)
	one, _ = whole.On(topic, nil)
	errs["AlterConfigs"] = errors.Join(err, one.Err)
	truncated, err := adm.DeleteRecords(ctx, kadm.Offsets{topic: {0: {Topic: topic, At: -1}}})
	errs["DeleteRecords"] = errors.Join(err, truncated.Error())
	grown, err := adm.CreatePartitions(ctx, 1, topic)
	errs["CreatePartitions"] = errors.Join(err, grown.Error())
	_, errs["DeleteTopics"] = adm.DeleteTopic(ctx, topic)
	return errs
}

// The client has every permission except Alter on the cluster.
func TestOnlyAdministratorsChangeOwnTopics(t *testing.T) {
	c := guarded(t)
	c.grant(append(everything(anyone, "*"), denied(toAlter, onCluster, clusterName))...)
	ctx, adm, image := testContext(t), kadm.NewClient(c.client()), c.nodes[0].ctl.Image
	for _, topic := range append(systopic.All(), systopic.DeadLetterOf("depot")) {
		standard, configs := systopic.Standard(topic), map[string]*string{}
		for name, value := range standard.Configs {
			configs[name] = &value
		}
		_, hostile := adm.CreateTopic(ctx, standard.Partitions, -1, map[string]*string{"retention.ms": new("1")}, topic)
		_, unreplicated := adm.CreateTopic(ctx, standard.Partitions, 1, configs, topic)
		_, wide := adm.CreateTopic(ctx, 50, -1, configs, topic)
		for _, err := range []error{hostile, unreplicated, wide} {
			if !errors.Is(err, kerr.TopicAuthorizationFailed) {
				t.Errorf("create %s with other settings: %v", topic, err)
			}
		}
		if _, err := adm.CreateTopic(ctx, standard.Partitions, -1, configs, topic); (err != nil) != systopic.OfCore(topic) {
			t.Errorf("create %s with its standard settings: %v", topic, err)
		}
		if systopic.OfCore(topic) {
			if topic != systopic.Audit {
				continue
			}
			if _, err := c.nodes[0].broker.auditShard(ctx); err != nil {
				t.Fatal(err)
			}
		}
		for request, err := range topicChanges(ctx, adm, topic) {
			if !errors.Is(err, kerr.TopicAuthorizationFailed) {
				t.Errorf("%s of %s: %v", request, topic, err)
			}
		}
	}
	conn := dialRaw(t, c.nodes[0].kafka)
	byID := &kmsg.DeleteTopicsRequest{
		Version: 6, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: image().Topic(systopic.Devices).ID}},
	}
	if code := ask[*kmsg.DeleteTopicsResponse](conn, byID).Topics[0].ErrorCode; code != kcode.TopicAuthorizationFailed {
		t.Errorf("delete by id: %s", kcode.Name(code))
	}

	c.create("orders", 1, nil)
	allowed := func(topic string) {
		for request, err := range topicChanges(ctx, adm, topic) {
			if err != nil {
				t.Errorf("%s of %s: %v", request, topic, err)
			}
		}
	}
	allowed("orders")
	c.grant(everything(anyone, "*")...)
	allowed(systopic.Readings)
}

// Otherwise any client could give sluice.devices a retention of seven days by asking for its metadata first.
func TestAutoCreatedOwnTopicsHaveStandardSettings(t *testing.T) {
	c := guarded(t)
	ask[*kmsg.MetadataResponse](dialRaw(t, c.nodes[0].kafka), &kmsg.MetadataRequest{
		Version: 9, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new(systopic.AlertState)}},
	})
	image := c.nodes[0].ctl.Image()
	topic := image.Topic(systopic.AlertState)
	policy := image.Config(int8(kmsg.ConfigResourceTypeTopic), topic.Name)["cleanup.policy"]
	if len(topic.Partitions) != 8 || policy != "compact" {
		t.Errorf("%d partitions, cleanup.policy %q", len(topic.Partitions), policy)
	}
}

// Its writers decide which gateways are admitted.
func TestOnlyAdministratorsWriteTheEnrolmentTopic(t *testing.T) {
	c := guarded(t)
	c.create(systopic.Enrolment, 1, nil)
	c.grant(append(everything(anyone, "*"), denied(toAlter, onCluster, clusterName))...)
	err := c.client().ProduceSync(testContext(t), &kgo.Record{Topic: systopic.Enrolment, Key: []byte("k")}).FirstErr()
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("got %v", err)
	}
}
