package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// groupsAtOnce is the number of groups in one OffsetFetch request.
const groupsAtOnce = 500

// readGroups adds the offsets of all groups to a cut. ListGroups returns every group to a user who may describe the
// cluster, which findHidden verifies.
func (r *run) readGroups(ctx context.Context, c *cut) {
	listed, err := r.admin.ListGroups(ctx)
	if err != nil {
		c.failed("the list of groups", err)
	}
	var names []string
	for _, l := range listed.Sorted() {
		switch {
		case l.Group == RestoreGroup:
			r.checkRestore(ctx, c)
		case l.Group == ReachGroup || r.Exclude.group(l.Group):
		case l.ProtocolType == "share":
			offsets, err := r.shareOffsets(ctx, l.Group)
			r.addGroup(c, Group{Name: l.Group, Share: true, Offsets: offsets}, err)
		default:
			names = append(names, l.Group)
		}
	}
	for chunk := range slices.Chunk(names, groupsAtOnce) {
		found := r.admin.FetchManyOffsets(ctx, chunk...)
		for _, name := range chunk {
			g, err := Group{Name: name}, found[name].Err
			for _, o := range found[name].Fetched.Sorted() {
				if err = cmp.Or(err, o.Err); o.Err == nil && o.At >= 0 {
					g.Offsets = append(g.Offsets, Offset{o.Topic, o.Partition, o.At, o.Metadata})
				}
			}
			r.addGroup(c, g, err)
		}
	}
}

// checkRestore makes a cut incomplete while a restore is unfinished, because topics then lack records and have
// temporary settings. Exclusions do not change that: the checkpoints name only the topics that the restore has reached.
func (r *run) checkRestore(ctx context.Context, c *cut) {
	checkpoints, err := r.readCheckpoints(ctx)
	switch {
	case errors.Is(err, kerr.GroupAuthorizationFailed) && (r.Exclude.part(partHidden) || r.Exclude.group(RestoreGroup)):
	case err != nil:
		c.failed("group "+RestoreGroup, err)
	case len(checkpoints) > 0:
		c.fail("%v", unfinishedOf(checkpoints))
	}
}

// addGroup adds a group, and the error with which it was read, to a cut.
func (r *run) addGroup(c *cut, g Group, err error) {
	switch {
	case err == nil, errors.Is(err, kerr.GroupIDNotFound): // deleted since it was listed
	case errors.Is(err, kerr.GroupAuthorizationFailed) && r.Exclude.part(partHidden):
	case errors.Is(err, kerr.UnstableOffsetCommit):
		c.inconsistent = "an open transaction has pending offset commits for group " + g.Name
	default:
		c.failed("group "+g.Name, err)
	}
	g.Offsets = slices.DeleteFunc(g.Offsets, func(o Offset) bool { return r.Exclude.topic(o.Topic) })
	if len(g.Offsets) > 0 {
		c.groups = append(c.groups, g)
	}
}

// shareOffsets reads the start offsets of a share group. Records acknowledged beyond them are redelivered after a
// restore.
func (c *cluster) shareOffsets(ctx context.Context, group string) (out []Offset, err error) {
	found, err := c.admin.DescribeShareGroupOffsets(ctx, group)
	err = cmp.Or(err, found[group].Err)
	for _, o := range found[group].Offsets.Sorted() {
		if err = cmp.Or(err, o.Err); o.Err == nil && o.StartOffset >= 0 {
			out = append(out, Offset{Topic: o.Topic, Partition: o.Partition, Offset: o.StartOffset})
		}
	}
	return out, err
}

func (c *cluster) commitShare(ctx context.Context, group string, at kadm.Offset) error {
	resp, err := c.admin.AlterShareGroupOffsets(ctx, group, kadm.Offsets{at.Topic: {at.Partition: at}})
	if err == nil {
		err = resp.Error()
	}
	if err != nil {
		return fmt.Errorf("set the offset of share group %s in %s, partition %d: %w", group, at.Topic, at.Partition,
			err)
	}
	return nil
}
