package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"sluice/loadtest/internal/wait"
)

const (
	// memberMax bounds each step of a change of members or places, beside the time for copies: a node counts as new only when it has been alive for five
	// seconds, and replicas are copied one after the other.
	memberMax = time.Minute
	// copiedPerSecond is the least that nodes copy on a machine that they share with all the run's clients.
	copiedPerSecond = 5 << 20
)

// copyMax bounds a step in which a node's data may be copied.
func (c *cluster) copyMax() time.Duration {
	most := int64(0)
	for _, d := range c.disks {
		most = max(most, d.used())
	}
	return memberMax + time.Duration(most/copiedPerSecond)*time.Second
}

// spareMember is the node that joins and leaves: its number in the cluster and its place in the network, behind the gateway's.
func (c *cluster) spareMember() int { return len(c.nodes) + 2 }

// membership is what the nodes tell of the cluster's members (GET /cluster).
type membership struct {
	Balancing bool
	Nodes     []struct {
		ID, Replicas, Leaders int
		Metadata              string
	}
	Shards []struct {
		ID, ReplicationFactor      int
		Replicas, Adding, Removing []int
		Lost                       bool
	}
}

// membership asks the first node, which answers for all.
func (c *cluster) membership(ctx context.Context) (m membership, err error) {
	body, err := get(ctx, "http://"+c.http(1)+"/cluster")
	if err == nil {
		err = json.Unmarshal(body, &m)
	}
	if err != nil {
		return m, fmt.Errorf("read cluster membership: %w", err)
	}
	return m, nil
}

// settled says what still moves.
func (m membership) settled() error {
	for _, s := range m.Shards {
		if len(s.Adding)+len(s.Removing) > 0 {
			return fmt.Errorf("%w: shard %d: adding nodes %v, removing %v", errUnhealthy, s.ID, s.Adding, s.Removing)
		}
	}
	if m.Balancing {
		return fmt.Errorf("%w: replicas are being rebalanced", errUnhealthy)
	}
	return nil
}

// whole says what still moves, or is missing: a shard that has lost a member to a removal by force has all that it has in sync, and not all that it
// shall have.
func (m membership) whole() error {
	for _, s := range m.Shards {
		if s.Lost || len(s.Replicas) < s.ReplicationFactor {
			return fmt.Errorf("%w: shard %d: all replicas lost: %v, assigned replicas %v, replication factor %d",
				errUnhealthy, s.ID, s.Lost, s.Replicas, s.ReplicationFactor)
		}
	}
	return m.settled()
}

// shares tells what the node has, once replicas are spread over all nodes, it among them, and nothing moves. A node that has just joined leads shards
// that were made for it, before it gets its part of those that there are.
func (m membership) shares(node int) (share string, err error) {
	least, most := math.MaxInt, 0
	for _, n := range m.Nodes {
		least, most = min(least, n.Replicas), max(most, n.Replicas)
		if n.ID == node && n.Leaders > 0 {
			share = fmt.Sprintf("%d replicas, %d leaders", n.Replicas, n.Leaders)
		}
	}
	if share == "" || most-least > 1 {
		return "", fmt.Errorf("%w: replicas and leaders are not yet rebalanced to node %d: %+v",
			errUnhealthy, node, m.Nodes)
	}
	return share, m.settled()
}

// empty is nil when nothing is left on the node.
func (m membership) empty(node int) error {
	for _, n := range m.Nodes {
		if n.ID == node && (n.Replicas > 0 || n.Metadata != "follower") {
			return fmt.Errorf("%w: node %d is not drained: %d replicas, metadata role %s",
				errUnhealthy, node, n.Replicas, n.Metadata)
		}
	}
	return nil
}

func (m membership) has(node int) bool {
	for _, n := range m.Nodes {
		if n.ID == node {
			return true
		}
	}
	return false
}

// post asks the first node for a change.
func (c *cluster) post(ctx context.Context, path string, body any) error {
	data, err := json.Marshal(body)
	if err != nil {
		panic("BUG: encode admin request: " + err.Error())
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.http(1)+path, bytes.NewReader(data))
	if err != nil {
		return fmt.Errorf("post %s: %w", path, err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return fmt.Errorf("post %s: %w", path, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, answerBytesMax)) // without it the message is only shorter
		return fmt.Errorf("%s returned %s: %s", path, resp.Status, strings.TrimSpace(string(text)))
	}
	return nil
}

// joins starts one more node from an empty directory; when it has its share, and the fault's time is over, it is drained and removed.
func (r *run) joins(f Fault) action {
	began := time.Now()
	begin := func(ctx context.Context) error {
		began = time.Now()
		if err := r.cluster.spareDisk.lose(); err != nil {
			return err
		}
		r.clients.steady.joined(int32(r.cluster.spareMember()), r.cluster.kafka(r.cluster.spareMember()))
		return r.cluster.spare.start(ctx)
	}
	end := func(ctx context.Context) error {
		share, err := r.share(ctx)
		if err == nil {
			r.note(fmt.Sprintf("the new node had taken over %s after %v", share, round(time.Since(began))))
			wait.Sleep(ctx, f.For) // ctx is that of the run's own work, and does not end
			err = r.leave(ctx)
		}
		if err != nil {
			r.evidence(ctx, f.Number)
			r.report.violate("fault %d (%s): %v", f.Number, f, err)
			err = r.expel(ctx)
		}
		r.clients.steady.left()
		return err
	}
	return action{begin: begin, end: end}
}

// spreadPatience is how long a node waits for its share before somebody asks for it, and then before that is done again: it counts as new for five seconds,
// and then a few replicas are copied.
const spreadPatience = 15 * time.Second

// share waits until the node that joined has its part of the replicas and leaders. It shall get it by itself; when it does not, it is asked for, as a person
// would, and that is told.
func (r *run) share(ctx context.Context) (what string, err error) {
	c, node := r.cluster, r.cluster.spareMember()
	if err := c.await(ctx, readyMax, "wait for "+c.spare.name, func() error { return c.serves(ctx, node) }); err != nil {
		return "", err
	}
	var times int
	last := time.Now()
	err = c.await(ctx, c.copyMax(), "rebalance to "+c.spare.name, func() error {
		m, err := c.membership(ctx)
		if err == nil {
			what, err = m.shares(node)
		}
		if err != nil && !m.Balancing && time.Since(last) > spreadPatience {
			last = time.Now()
			times++
			err = errors.Join(err, c.post(ctx, "/cluster/balance", struct{}{}))
		}
		return err
	})
	if times > 0 {
		what += fmt.Sprintf(", BALANCE REQUESTED %d times,", times)
	}
	return what, err
}

// leave drains the node and removes it, upon which it ends by itself.
func (r *run) leave(ctx context.Context) error {
	c, node := r.cluster, r.cluster.spareMember()
	if err := c.await(ctx, memberMax, "start draining "+c.spare.name, func() error {
		return c.post(ctx,
			"/cluster/drain", map[string]any{"node": node})
	}); err != nil {
		return err
	}
	err := c.await(ctx, c.copyMax(), "drain "+c.spare.name, func() error {
		m, err := c.membership(ctx)
		if err != nil {
			return err
		}
		return m.empty(node)
	})
	if err != nil {
		return err
	}
	if err := r.removed(ctx, false); err != nil {
		return err
	}
	if !c.spare.wait(stopMax) {
		return errors.Join(fmt.Errorf("%s was removed but is still running", c.spare.name), c.spare.stop(stopMax))
	}
	if err := c.spare.wasRemoved(); err != nil {
		return err
	}
	c.spare.forget()
	return nil
}

// A node that is removed says so last, and ends with a status of its own.
const (
	removedCode  = 4
	removedWord  = "this node was removed from the cluster"
	lastWordsMax = 512
)

// wasRemoved is nil when the process, which has ended, did so as a node that was removed does.
func (p *process) wasRemoved() error {
	how, failed := p.outcome(), (*exec.ExitError)(nil)
	words, err := lastWords(p.logFile)
	if err == nil && errors.As(how, &failed) && failed.ExitCode() == removedCode && strings.Contains(words, removedWord) {
		return nil
	}
	//nolint:errorlint // how is nil after a clean exit
	return errors.Join(fmt.Errorf("%s exited without the exit code or log message expected of a removed node: %v; "+
		"end of its log: %q", p.name, how, words), err)
}

// lastWords are the end of a log.
func lastWords(file string) (string, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("read the log of an exited node: %w", err)
	}
	return string(data[max(0, len(data)-lastWordsMax):]), nil
}

// removed asks until the node is no member any more: an earlier try may have been carried out, though its answer did not say so.
func (r *run) removed(ctx context.Context, force bool) error {
	c, node := r.cluster, r.cluster.spareMember()
	return c.await(ctx, memberMax, "remove "+c.spare.name, func() error {
		if err := c.spare.mayEnd(); err != nil {
			return stopWaiting{err}
		}
		asked := c.post(ctx, "/cluster/remove", map[string]any{"node": node, "force": force})
		m, err := c.membership(ctx)
		if err == nil && m.has(node) {
			err = errors.Join(asked, fmt.Errorf("%w: node %d is still a member", errUnhealthy, node))
		}
		return err
	})
}

// expel gets rid of a node that did not join or leave as it should, so that the run goes on.
func (r *run) expel(ctx context.Context) error {
	r.cluster.spare.kill()
	r.cluster.spare.forget()
	return r.removed(ctx, true)
}
