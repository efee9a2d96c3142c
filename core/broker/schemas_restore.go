package broker

import (
	"context"
	"fmt"
	"time"

	"sluice/core/kafka"
	"sluice/core/schema"
	"sluice/core/schemabackup"
)

// schemaRestoreTimeout outlasts an election, and is below the request timeout of the command line.
const schemaRestoreTimeout = 20 * time.Second

// restoreSchemas serves the extension of DescribeCluster that package schemabackup defines.
func (b *Broker) restoreSchemas(ctx context.Context, r *kafka.Request, q schemabackup.Request) schemabackup.Response {
	const action = "RestoreSchemas"
	s, access := b.Schemas(), clusterAccess(r.Principal, r.Conn.Host(), toAlter)
	if q.LastID == 0 && len(q.Records) == 0 && !b.opts.SchemaRegistry {
		return schemabackup.Response{} // neither the backup nor this node has a registry
	}
	if !s.Allows(access) {
		s.Audit(access, action, "", false)
		return schemabackup.Response{Problem: r.Principal + " needs Alter on the cluster."}
	}
	ctx, cancel := context.WithTimeout(ctx, schemaRestoreTimeout)
	defer cancel()
	result, err := s.Submit(ctx, schema.Command{Restore: (*schema.Restore)(&q)})
	if err != nil {
		return schemabackup.Response{Problem: err.Error()}
	}
	if !q.CheckOnly {
		s.Audit(access, action, fmt.Sprintf("%d records", len(q.Records)), true)
	}
	return schemabackup.Response{Added: result.Added}
}
