package doctor

import (
	"context"
	"errors"

	"sluice/core/replica"
)

// Cluster is a cluster as its nodes show it. Several checks use what was asked for once.
type Cluster struct {
	Asked    string // the HTTP ports of nodes
	Chosen   bool   // a person named them: somebody must answer
	Overview func() (*replica.Overview, error)
	Warnings func() ([]string, error)           // about the security of the node that responds
	Disks    func() ([]replica.NodeDisk, error) // with their reserves, as far as the node that answers knows them
	Links    func() ([]replica.NodeLinks, error)

	visited Once
	seen    []visit // valid after visited
}

// RefusedError is an error of Overview from a node that answers, but does not show the cluster.
type RefusedError struct{ error }

// Refused marks err as the answer of a node.
func Refused(err error) error { return RefusedError{err} }

// Unavailable is the short reason for checks that cannot run because Overview returned err.
func Unavailable(err error) error {
	if errors.As(err, new(RefusedError)) {
		return errors.New("the node denies access")
	}
	return errors.New("no node responds")
}

// seeNodes is the advice of checks that depend on one that has failed.
const seeNodes = "First fix the problems that the `nodes` check reports."

// seeBrokers is the advice of checks that ask as Kafka clients.
const seeBrokers = "First fix the problems that the `nodes` and `shards` checks report, " +
	"or verify --bootstrap and --tls-ca."

// check is a check of what nodes show.
func (c *Cluster) check(name string, judge func(o *replica.Overview) []Finding) Check {
	return Check{name, func(context.Context) []Finding {
		o, err := c.Overview()
		if err != nil {
			return unseen(seeNodes, Unavailable(err))
		}
		if o.Starting != "" {
			return unseen(seeNodes, "the node is still starting")
		}
		return judge(o)
	}}
}
