package connect

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"sluice/bridge/health"
	"sluice/bridge/position"
)

// endUnknown is sourcePosition.End for rows that an earlier release wrote.
const endUnknown = -1

// identify finds the ids of the connector's topic and of stateTopic at the start of a session.
func (t *intake) identify(ctx context.Context) (err error) {
	if t.topicID, err = topicID(ctx, t.client, t.Topics[0]); err == nil {
		t.stateID, err = topicID(ctx, t.client, stateTopic)
	}
	return err
}

// checkTopic verifies that the topic still has the rows up to the position. An error ends the session, whose client
// cannot write to a new topic of the same name.
func (t *intake) checkTopic(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	id, err := topicID(ctx, t.client, t.Topics[0])
	switch {
	case err != nil:
		return err
	case id != t.topicID:
		return fmt.Errorf("topic %s was recreated or restored", t.Topics[0])
	case t.TopicID == "" || t.TopicID == id:
		t.history = nil
		return nil
	case t.compared && t.mark == nil: // look for a restore again only when there are rows to write
		return nil
	}
	t.compared = true
	return t.followTopic(ctx)
}

// followTopic handles a position that was stored for an earlier topic of the same name.
func (t *intake) followTopic(ctx context.Context) error {
	topic := t.Topics[0]
	restore, err := position.FindRestore(ctx, t.client, topic)
	var state position.Restore
	if err == nil && t.StateID != t.stateID {
		state, err = position.FindRestore(ctx, t.client, stateTopic)
	}
	switch {
	case err != nil && !health.Denied(err):
		return fmt.Errorf("topic %s was recreated or restored: %w", topic, err)
	case t.StateID != t.stateID && state.Backup == restore.Backup: // one backup had both the rows and the position
		return t.storePosition(ctx, t.sourcePosition)
	case restore.Backup == "":
		// The position keeps the old id until the next rows, because a restore may yet fill the new topic.
		t.gap = fmt.Sprintf("topic %s was recreated and may lack the rows up to %s = %s. To copy the table again, "+
			"rename the connector. If from.after is set, the new copy starts after that value",
			topic, t.Source.Column(), t.After)
		return nil
	}
	for _, p := range slices.Backward(t.history) {
		if p.End == 0 && restore.From(p.TopicID) || p.End > 0 && restore.Copied(p.TopicID, p.Partition, p.End-1) {
			return t.returnTo(ctx, p, restore.Backup)
		}
	}
	return fmt.Errorf("topic %s was restored from the backup taken at %s. The connector cannot determine which rows "+
		"the topic contains. Set from.after to the highest value of column %s in the topic. Then rename the connector "+
		"to reset its position",
		topic, restore.Backup, t.Source.Column())
}

// returnTo moves the position back to where it was when a backup was taken.
func (t *intake) returnTo(ctx context.Context, p sourcePosition, backup string) error {
	from := t.After
	if err := t.storePosition(ctx, p); err != nil {
		return err
	}
	if t.gap, t.mark = "", nil; from != p.After {
		t.runner.note(t.Name, func(s *Status) { s.Rewinds++ })
		t.runner.o.Logger.Warn("topic was restored from a backup; "+
			"the source connector recopies the table rows that are newer than the backup",
			"connector", t.Name, "topic", t.Topics[0], "backup", backup, "from", from, "to", p.After)
	}
	return nil
}

// storePosition commits a position for the current topic, without rows.
func (t *intake) storePosition(ctx context.Context, p sourcePosition) error {
	b := &batch{at: p.After, lastRow: p.LastRow}
	if err := t.open(b); err != nil {
		return err
	}
	t.Generation = cmp.Or(p.Generation, t.Generation)
	return t.commit(ctx, b)
}

// locate adds to a position the ids of the topics, and the last record that the connector wrote.
func (t *intake) locate(p *sourcePosition, b *batch) {
	p.TopicID, p.StateID = t.topicID, t.stateID
	switch {
	case b.last != nil:
		p.Partition, p.End = b.last.Partition, b.last.Offset+1
	case t.TopicID == t.topicID:
		p.Partition, p.End = t.Partition, t.End
	case t.TopicID == "" && t.known:
		p.End = endUnknown
	}
}
