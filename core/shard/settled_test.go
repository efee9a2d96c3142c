package shard

import (
	"fmt"
	"testing"
)

func TestSettledFollowerHasAcknowledgedEntries(t *testing.T) {
	simulated(t, func(t *testing.T) error {
		c := newCluster(t, 3, nil)
		defer c.close()
		leader := c.leader()
		f := follower(c, leader)
		for i := range 10 {
			key := fmt.Sprint("k", i)
			leader.mustPut(key + "=1")
			if err := f.group.Settled(t.Context()); err != nil {
				return err
			}
			if _, ok := f.sm.get(key); !ok {
				return fmt.Errorf("the follower is settled without %s, which was acknowledged", key)
			}
		}
		return nil
	})
}
