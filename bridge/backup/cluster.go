package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"sluice/core/wait"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// firstBackoff doubles with each retry, up to backoffMax. An election takes about two seconds.
	firstBackoff = 200 * time.Millisecond
	backoffMax   = 5 * time.Second
	// workersMax is how many partitions are copied at a time. Each holds one object and one Fetch response in memory.
	workersMax = 4
)

// cluster sends requests to partition leaders, and retries during elections and network failures.
type cluster struct {
	client  *kgo.Client
	admin   *kadm.Client
	timeout time.Duration // for one request, including retries

	apis map[int16]bool // supported by every node; nil until first needed

	mu struct {
		sync.Mutex
		topics map[string]kadm.TopicDetail
	}
}

func newCluster(client *kgo.Client, timeout time.Duration) *cluster {
	c := &cluster{client: client, admin: kadm.NewClient(client), timeout: timeout}
	c.admin.SetTimeoutMillis(int32(timeout.Milliseconds()))
	c.mu.topics = map[string]kadm.TopicDetail{}
	return c
}

// remember caches topic metadata.
func (c *cluster) remember(topics kadm.TopicDetails) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, t := range topics {
		c.mu.topics[name] = t
	}
}

func (c *cluster) topic(name string) kadm.TopicDetail {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.topics[name]
}

// uncached makes kadm request metadata from the cluster, and not from the client's cache.
func uncached(ctx context.Context) context.Context { return kadm.WithAuthorizedOps(ctx) }

// errDeleted is returned when a topic was deleted, and possibly recreated, after its metadata was remembered.
var errDeleted = errors.New("the topic was deleted")

// retry calls try with a topic's current metadata until it succeeds, fails permanently or the timeout expires.
func (c *cluster) retry(ctx context.Context, of topicPartition, try func(kadm.TopicDetail) error) error {
	deadline, missing := time.Now().Add(c.timeout), false
	for backoff := wait.Backoff(0); ; {
		t := c.topic(of.topic)
		err := try(t)
		if err == nil || !retriable(err) || ctx.Err() != nil {
			return wrap(err, "%s", of)
		}
		if time.Now().After(deadline) { // a missing topic gets all the time, because a node's metadata may be behind
			if missing {
				err = errDeleted
			}
			return wrap(err, "%s", of)
		}
		if !wait.Sleep(ctx, backoff.Next(firstBackoff, backoffMax)) {
			return ctx.Err()
		}
		found, err := c.admin.ListTopicsWithInternal(uncached(ctx), of.topic)
		now := found[of.topic]
		missing = errors.Is(now.Err, kerr.UnknownTopicOrPartition)
		if err != nil || now.Err != nil {
			continue
		}
		if t.ID != (kadm.TopicID{}) && now.ID != t.ID {
			return wrap(errDeleted, "%s", of)
		}
		c.remember(found)
	}
}

// toLeader sends a request to the leader of a partition. errorOf extracts the error from a response.
func (c *cluster) toLeader(ctx context.Context, of topicPartition, request func(id [16]byte) kmsg.Request,
	errorOf func(kmsg.Response) error) (resp kmsg.Response, err error) {
	err = c.retry(ctx, of, func(t kadm.TopicDetail) error {
		p, ok := t.Partitions[int32(of.partition)]
		if !ok || p.Leader < 0 {
			return kerr.LeaderNotAvailable
		}
		if resp, err = c.client.Broker(int(p.Leader)).Request(ctx, request(t.ID)); err != nil {
			return err
		}
		return errorOf(resp)
	})
	return resp, err
}

// withTimeout limits a call that the client would retry without end, such as a write.
func (c *cluster) withTimeout(ctx context.Context, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return call(ctx)
}

// isPermanent reports whether err is an error response that a retry will not change.
func isPermanent(err error) bool { return err != nil && !retriable(err) }

// retriable reports whether a retry may succeed.
func retriable(err error) bool {
	if kafkaErr, ok := errors.AsType[*kerr.Error](err); ok {
		return kafkaErr.Retriable
	}
	return true // a network error
}

// awaitNodes waits, up to the timeout, until all nodes that the cluster lists respond. The list includes a node that is
// starting, and briefly one that has failed. Later requests report what is still wrong.
func (c *cluster) awaitNodes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	silent := func(n kadm.BrokerApiVersions) bool { return n.Err != nil && retriable(n.Err) }
	for backoff := wait.Backoff(0); ; {
		nodes, err := c.admin.ApiVersions(ctx)
		if err != nil || !slices.ContainsFunc(nodes.Sorted(), silent) ||
			!wait.Sleep(ctx, backoff.Next(firstBackoff, backoffMax)) {
			return
		}
	}
}

// supports reports whether every node supports an API.
func (c *cluster) supports(ctx context.Context, api kmsg.Key) (bool, error) {
	if c.apis == nil {
		nodes, err := c.admin.ApiVersions(ctx)
		for _, n := range nodes {
			err = errors.Join(err, n.Err)
		}
		if err != nil {
			return false, fmt.Errorf("read the cluster's API versions: %w", err)
		}
		c.apis = map[int16]bool{}
		for key := range int16(kmsg.MaxKey + 1) {
			c.apis[key] = true
			for _, n := range nodes {
				_, exists := n.KeyMaxVersion(key)
				c.apis[key] = c.apis[key] && exists
			}
		}
	}
	return c.apis[int16(api)], nil
}
