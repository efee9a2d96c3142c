package workload

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Forget removes everything from the topic that gateways write to, as retention does in time. What is removed was read before. Nobody may write there
// meanwhile.
func (s *Set) Forget(ctx context.Context) error {
	client, err := s.c.client()
	if err != nil {
		return err
	}
	defer client.Close()
	adm, t := kadm.NewClient(client), s.ingested
	below := kadm.Offsets{}
	err = patiently(ctx, "wait for consumers to reach the end of "+t.Name(), func() error {
		ends, err := adm.ListEndOffsets(ctx, t.Name())
		if err = errors.Join(err, ends.Error()); err != nil {
			return err
		}
		ends.Each(func(o kadm.ListedOffset) {
			below.AddOffset(o.Topic, o.Partition, o.Offset, -1)
			if to := t.ReadTo(o.Partition); to < o.Offset {
				err = fmt.Errorf("partition %d was read up to offset %d, end offset %d", o.Partition, to, o.Offset)
			}
		})
		return err
	})
	if err != nil {
		return err
	}
	below.Each(func(o kadm.Offset) { t.AllowStart(o.Partition, o.At) })
	return patiently(ctx, "delete the records of "+t.Name(), func() error {
		answer, err := adm.DeleteRecords(ctx, below)
		return errors.Join(err, answer.Error())
	})
}
