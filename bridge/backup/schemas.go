package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/record"
	"sluice/core/schemabackup"
	"sluice/core/systopic"
)

// schemaChunkBytes of records are restored in one request, or one larger record.
const schemaChunkBytes = 1 << 20

// ErrSchemas is returned when the schema registry cannot be restored. No records have been written then.
var ErrSchemas = errors.New("cannot restore the schema registry")

// readSchemas adds the content of the schema registry to the state.
func (r *run) readSchemas(ctx context.Context, s *State) error {
	if r.Exclude.part(partSchemas) {
		return nil
	}
	topics, err := r.admin.ListTopicsWithInternal(uncached(ctx))
	if err != nil {
		return fmt.Errorf("read the cluster's topics: %w", err)
	}
	if !topics[systopic.Schemas].IsInternal { // there is none, or findHidden reports it
		return nil
	}
	r.remember(topics)
	values, err := r.latestValues(ctx, topicPartition{topic: systopic.Schemas})
	switch {
	case isPermanent(err):
		s.Incomplete = append(s.Incomplete, fmt.Sprintf("%s: %s", partSchemas, reason(err)))
	case err != nil:
		return fmt.Errorf("read the schema registry: %w", err)
	}
	for _, key := range slices.Sorted(maps.Keys(values)) { // schemas sort before the versions that have them
		s.Format, s.Schemas = formatNewest, append(s.Schemas, schemabackup.Record{Key: key, Value: values[key]})
	}
	return nil
}

// latestValues returns the last value of each key in a coordinator's partition.
func (c *cluster) latestValues(ctx context.Context, of topicPartition) (map[string][]byte, error) {
	values := map[string][]byte{}
	keep := func(r record.Record) error {
		if values[string(r.Key)] = bytes.Clone(r.Value); r.Value == nil {
			delete(values, string(r.Key))
		}
		return nil
	}
	end, err := c.offsetOf(ctx, of, latest, 0)
	for at := int64(0); err == nil && at < end; {
		var f fetched
		if f, err = c.fetch(ctx, of, at, end, fetchBytes); err == nil && f.expired {
			// The coordinator has cut the log. Its snapshot is complete only at the new end.
			clear(values)
			end, err = c.offsetOf(ctx, of, latest, 0)
		}
		for at = f.next; err == nil && len(f.batches) > 0; {
			var b record.Batch
			if b, f.batches, err = record.Next(f.batches); err == nil {
				err = b.Each(keep)
			}
		}
	}
	if err != nil {
		return nil, err
	}
	return values, nil
}

// restoreSchemas merges the backup's schemas into the registry.
func (r *restore) restoreSchemas(ctx context.Context, s *State) error {
	begin := schemabackup.Request{Begin: true, LastID: lastSchemaID(s.Schemas)}
	switch {
	case r.SkipSchemas:
		return nil
	case len(s.Schemas) == 0:
		if len(r.Topics) == 0 { // the lost cluster may have assigned its first ids after the backup
			if _, err := r.sendSchemas(ctx, begin); err != nil && !errors.Is(err, errNoRegistry) {
				r.note("the schema registry may reuse schema ids that the original cluster assigned "+
					"after the backup: %v", err)
			}
		}
		return nil
	}
	records, err := r.restorableSchemas(ctx, s)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrSchemas, err)
	}
	if len(records) == 0 {
		return nil
	}
	requests := []schemabackup.Request{begin}
	for _, chunk := range chunks(records) {
		requests = append(requests, schemabackup.Request{Records: chunk})
	}
	var added []string
	for _, q := range requests {
		subjects, err := r.sendSchemas(ctx, q)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrSchemas, err)
		}
		added = append(added, subjects...)
	}
	if len(added) > 0 && len(r.Topics) > 0 { // the user selected no schemas, and may have deleted these on purpose
		slices.Sort(added)
		r.note("also restored %d schema versions that were missing from the schema registry, in these "+
			"subjects: %s", len(added), abbreviate(slices.Compact(added)))
	}
	return nil
}

// restorableSchemas returns all records of the backup if the registry accepts them. Otherwise selected topics get those
// that they need. That is not the default, because it takes a second pass over the topics' records.
func (r *restore) restorableSchemas(ctx context.Context, s *State) ([]schemabackup.Record, error) {
	rejected := r.checkSchemas(ctx, s.Schemas)
	if rejected == nil || len(r.Topics) == 0 {
		return s.Schemas, rejected
	}
	needed, err := r.neededSchemas(ctx, s)
	if err == nil {
		err = r.checkSchemas(ctx, needed)
	}
	if err != nil {
		return nil, err
	}
	r.note("restoring only the schemas that these topics need, if any, because the whole registry cannot be "+
		"restored: %v", rejected)
	return needed, nil
}

func (c *cluster) checkSchemas(ctx context.Context, records []schemabackup.Record) error {
	for _, chunk := range chunks(records) {
		if _, err := c.sendSchemas(ctx, schemabackup.Request{Records: chunk, CheckOnly: true}); err != nil {
			return err
		}
	}
	return nil
}

func lastSchemaID(records []schemabackup.Record) (last int32) {
	for _, r := range records {
		text, ok := strings.CutPrefix(r.Key, "schema/")
		if r.Key == "last-id" {
			text, ok = string(r.Value), true
		}
		if id, err := strconv.ParseInt(text, 10, 32); ok && err == nil {
			last = max(last, int32(id))
		}
	}
	return last
}

func chunks(records []schemabackup.Record) (list [][]schemabackup.Record) {
	size := 0
	for _, r := range records {
		n := len(r.Key) + len(r.Value)
		if size += n; len(list) == 0 || size > schemaChunkBytes {
			list, size = append(list, nil), n
		}
		list[len(list)-1] = append(list[len(list)-1], r)
	}
	return list
}

var errNoRegistry = errors.New("the cluster has no Sluice schema registry")

// sendSchemas returns the subject of each version that the request added.
func (c *cluster) sendSchemas(ctx context.Context, q schemabackup.Request) ([]string, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	if err := schemabackup.Set(&req.UnknownTags, q); err != nil {
		return nil, err
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	result, ok := schemabackup.Get[schemabackup.Response](&resp.UnknownTags)
	switch {
	case !ok:
		return nil, errNoRegistry
	case result.Problem != "":
		return nil, errors.New(result.Problem)
	}
	return result.Added, nil
}
