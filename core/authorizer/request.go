package authorizer

import (
	"context"
	"maps"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/acl"
	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/systopic"
)

// Values of Kafka's protocol.
const (
	fullFetchEpoch         = 0  // the request names all topics and opens a session
	sessionlessFetchEpoch  = -1 // the request names all topics and opens no session
	transactionCoordinator = 1  // FindCoordinator's key type
)

var cluster = Resources{Kind: kmsg.ACLResourceTypeCluster}

// Serve passes the allowed part of a request to handle, and returns a reply that also covers the denied part. With
// auditUsage, allowed reads and writes are recorded in the audit log too.
func (z *Authorizer) Serve(
	ctx context.Context, r *kafka.Request, p Policy, auditUsage bool,
	handle func(context.Context, *kafka.Request) kafka.Reply,
) kafka.Reply {
	acls := z.ACLs()
	if len(p.requirements) == 0 || acls.Super(r.Principal) && !p.changes && !auditUsage {
		return handle(ctx, r)
	}
	q := &request{
		opts: &z.opts, original: r, body: r.Body, acls: acls, policy: p, auditUsage: auditUsage,
		sender: acl.Access{Principal: r.Principal, Host: r.Conn.Host()},
	}
	for _, need := range p.requirements {
		if !q.check(need) {
			return q.denialReply()
		}
	}
	allowed := *r
	allowed.Body = q.body
	reply := handle(ctx, &allowed)
	if reply == nil {
		return q.denialReply()
	}
	return func(ctx context.Context) kafka.Response { return q.complete(reply(ctx)) }
}

// request is the state of one request's authorization.
type request struct {
	opts       *Options
	original   *kafka.Request
	acls       *acl.Index
	policy     Policy
	sender     acl.Access // only Principal and Host
	auditUsage bool

	body      kmsg.Request   // the part that has not been denied
	denials   kafka.Response // the response to the denied part; nil if there is none
	protected string         // a topic that was denied because the sender is not an administrator
	filtering bool           // the response is being filtered; the client did not ask for those resources
}

// denialReply returns the reply when the handler sends none. As in Kafka, a denied Produce request with acks=0 closes
// the connection.
func (q *request) denialReply() kafka.Reply {
	if q.denials == nil {
		return nil
	}
	if p, ok := q.body.(*kmsg.ProduceRequest); ok && p.Acks == 0 {
		q.original.Conn.Close("a produce request with acks=0 was rejected")
		return nil
	}
	return func(context.Context) kafka.Response { return q.denials }
}

// complete removes listed resources that the client may not see from the handler's response, and adds the denials.
func (q *request) complete(resp kafka.Response) kafka.Response {
	if resp == nil {
		return nil
	}
	q.filtering = true
	for _, need := range q.policy.requirements {
		if need.On.Overview && q.allows(kmsg.ACLOperationDescribe, cluster.Kind, acl.ClusterName, acl.Unrestricted) {
			continue
		}
		if need.On.Listed && !q.namesResources(need.On) {
			filter(structOf(resp), q.path(need.On), func(item reflect.Value) bool {
				return q.allowsItem(need.Operation, need.On.Kind, item)
			})
		}
	}
	if q.denials == nil {
		return resp
	}
	return mergeResponses(resp, q.denials)
}

// path returns the fields in which this version of the request names the resources.
func (q *request) path(on Resources) []string {
	if q.original.Version < on.Since {
		return strings.Split(on.Older, ".")
	}
	return strings.Split(on.Field, ".")
}

// namesResources reports whether the request names its resources, as opposed to asking for all of them.
func (q *request) namesResources(on Resources) bool {
	path := q.path(on)
	field := structOf(q.body).FieldByName(path[0])
	if len(path) > 1 || !field.IsValid() {
		return false
	}
	return field.Kind() != reflect.Slice || !field.IsNil() && (field.Len() > 0 || q.original.Version > 0)
}

// check removes the resources that fail a requirement from the request. It returns false if nothing is left to serve.
func (q *request) check(need Requirement) bool {
	scope := acl.Unrestricted
	switch r := q.body.(type) {
	case *kmsg.FetchRequest:
		if r.Version >= 7 && r.SessionEpoch > fullFetchEpoch {
			return q.checkSession(need, r)
		}
	case *kmsg.FindCoordinatorRequest:
		if r.CoordinatorType == transactionCoordinator {
			need.On.Kind = kmsg.ACLResourceTypeTransactionalId
		}
	case *kmsg.AddPartitionsToTxnRequest:
		if r.Version >= 4 { // only brokers send these versions
			need = Requirement{kmsg.ACLOperationClusterAction, cluster}
		}
	case *kmsg.InitProducerIDRequest:
		if r.TransactionalID == nil {
			need = Requirement{kmsg.ACLOperationIdempotentWrite, cluster}
		}
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		if len(r.Deletions)+len(r.Upsertions) == 0 {
			scope = acl.ExportCredentials
		}
	}
	kind := need.On.Kind
	if kind == cluster.Kind {
		return q.allows(need.Operation, kind, acl.ClusterName, scope) || q.denyAll(kind)
	}
	field := structOf(q.body).FieldByName(q.path(need.On)[0])
	switch {
	case !field.IsValid() || field.Kind() == reflect.Slice && field.Len() == 0:
		return true // the request names nothing, or asks for everything and its response is filtered
	case field.Kind() != reflect.Slice:
		return q.allowsItem(need.Operation, kind, field) || q.denyAll(kind)
	case kind != 0:
		return q.checkList(need, kind)
	}
	return q.checkList(need, kmsg.ACLResourceTypeTopic) && q.checkList(need, kmsg.ACLResourceTypeGroup) &&
		q.checkList(need, cluster.Kind)
}

// checkList removes the denied resources of one type from a list.
func (q *request) checkList(need Requirement, kind kmsg.ACLResourceType) bool {
	path := q.path(need.On)
	kept, denied := split(structOf(q.body), path, func(item reflect.Value) bool {
		return need.On.Kind == 0 && configKind(item) != kind || q.allowsItem(need.Operation, kind, item)
	})
	if !denied.IsValid() {
		return true
	}
	q.deny(denied.Addr().Interface().(kmsg.Request), kind, len(path))
	q.body = kept.Addr().Interface().(kmsg.Request)
	if f, ok := q.body.(*kmsg.FetchRequest); ok {
		f.SessionEpoch = sessionlessFetchEpoch // so that the denied topics are named, and checked, in every request
	}
	return need.On.Optional || kept.FieldByName(path[0]).Len() > 0
}

// checkSession ends a fetch session that has a topic which the client may no longer read. The client then sends a full
// request.
func (q *request) checkSession(need Requirement, f *kmsg.FetchRequest) bool {
	topics, ok := q.opts.SessionTopics(f.SessionID)
	for _, t := range append(topics, f.Topics...) {
		ok = ok && q.allowsItem(need.Operation, need.On.Kind, reflect.ValueOf(t))
	}
	if !ok {
		resp := &kafka.FetchResponse{FetchResponse: *kmsg.NewPtrFetchResponse()}
		resp.ErrorCode = kcode.FetchSessionIDNotFound
		q.denials = resp
	}
	return ok
}

// allowsItem checks an operation on the resource that an item of the request or response names.
func (q *request) allowsItem(o kmsg.ACLOperation, kind kmsg.ACLResourceType, item reflect.Value) bool {
	name := nameIn(item)
	switch {
	case kind == cluster.Kind:
		name = acl.ClusterName
	case kind == kmsg.ACLResourceTypeTopic && topicIDIn(item) != meta.TopicID{}:
		topic := q.opts.Image().TopicByID(topicIDIn(item))
		if topic == nil {
			return true // the handler reports the unknown id
		}
		name = topic.Name
	case item.Kind() == reflect.Pointer && item.IsNil():
		return true // an optional name is absent
	}
	scope := acl.Unrestricted
	switch r := q.body.(type) {
	case *kmsg.DescribeProducersRequest:
		scope = acl.ProducerState
	case *kmsg.DeleteRecordsRequest:
		scope = acl.OldRecords
	case *kmsg.CreateTopicsRequest:
		if hasStandardSettings(item.Interface().(kmsg.CreateTopicsRequestTopic)) {
			scope = acl.StandardSettings
		}
	case *kmsg.MetadataRequest:
		if (r.Version < 4 || r.AllowAutoTopicCreation) && q.opts.Image().Topic(name) == nil {
			return q.allows(o, kind, name, scope) && q.allows(kmsg.ACLOperationCreate, kind, name, acl.StandardSettings)
		}
	}
	return q.allows(o, kind, name, scope)
}

func hasStandardSettings(t kmsg.CreateTopicsRequestTopic) bool {
	configs := make(map[string]string, len(t.Configs))
	for _, c := range t.Configs {
		if c.Value == nil {
			return false
		}
		configs[c.Name] = *c.Value
	}
	standard := systopic.Standard(t.Topic)
	return !systopic.OfCore(t.Topic) && t.NumPartitions == standard.Partitions && t.ReplicationFactor == -1 &&
		len(t.ReplicaAssignment) == 0 && maps.Equal(configs, standard.Configs)
}

// allows checks one access, and audits it if it is denied, a change, or sampled usage.
func (q *request) allows(o kmsg.ACLOperation, kind kmsg.ACLResourceType, name string, scope acl.Scope) bool {
	a := q.sender
	a.Operation, a.Kind, a.Name, a.Scope = o, kind, name, scope
	allowed := allows(q.acls, a)
	if !allowed && needsAdministrator(a) && !isAdministrator(q.acls, a) {
		q.protected = name
	}
	used := q.auditUsage && kind == kmsg.ACLResourceTypeTopic
	if !q.filtering && (!allowed || used || q.policy.changes && IsChange(o)) {
		q.opts.Audit(a, q.original.ClientID, kmsg.NameForKey(q.original.Key), allowed)
	}
	return allowed
}

// configKind returns the resource type that protects a configuration. Broker configurations belong to the cluster.
func configKind(item reflect.Value) kmsg.ACLResourceType {
	switch kmsg.ConfigResourceType(item.FieldByName("ResourceType").Int()) {
	case kmsg.ConfigResourceTypeTopic:
		return kmsg.ACLResourceTypeTopic
	case kmsg.ConfigResourceTypeGroupConfig:
		return kmsg.ACLResourceTypeGroup
	}
	return cluster.Kind
}

// denyAll denies the whole request and returns false.
func (q *request) denyAll(kind kmsg.ACLResourceType) bool {
	q.denials = nil
	q.deny(q.original.Body, kind, 0)
	return false
}

// deny adds the error response for a part of the request. See errorResponse for depth.
func (q *request) deny(part kmsg.Request, kind kmsg.ACLResourceType, depth int) {
	why := Denied(kind)
	if kind == kmsg.ACLResourceTypeTopic && q.protected != "" {
		why = kcode.Refuse(why.Code, "%s Only an administrator (ALTER on the cluster) can change, truncate or delete "+
			"the system topic %s, or create it with non-standard settings.", why.Message, q.protected)
	}
	resp := q.opts.Reject(part, why)
	if resp == nil {
		resp = errorResponse(part, why, depth)
	}
	if q.denials != nil {
		resp = mergeResponses(q.denials, resp)
	}
	q.denials = resp
}
