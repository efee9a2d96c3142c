package confluent

import (
	"slices"

	"sluice/core/schema"
	"sluice/core/serde"
	"sluice/core/serde/language"
)

type handler func(*request) (any, error)

type route struct {
	method, path string
	handle       handler
}

func routes(clusterID func() string) []route {
	constant := func(v any) handler { return func(*request) (any, error) { return v, nil } }
	list := []route{
		{"GET", "", constant(struct{}{})},
		{"GET", "v1/metadata/id", func(*request) (any, error) { return identity(clusterID()), nil }},
		{"GET", "contexts", constant([]string{"."})},
		{"GET", "schemas", listSchemas},
		{"GET", "schemas/types", constant(language.Types())},
		{"GET", "schemas/ids/{id}", getSchema},
		{"GET", "schemas/ids/{id}/schema", textOf(getSchema)},
		{"GET", "schemas/ids/{id}/subjects", listSubjectsOfID},
		{"GET", "schemas/ids/{id}/versions", listVersionsOfID},
		{"GET", "schemas/guids/{guid}", getSchema},
		{"GET", "schemas/guids/{guid}/ids", listIDsOfGUID},
		{"GET", "subjects", listSubjects},
		{"POST", "subjects/{subject}", lookup},
		{"DELETE", "subjects/{subject}", deleteVersions},
		{"GET", "subjects/{subject}/versions", listVersions},
		{"POST", "subjects/{subject}/versions", register},
		{"GET", "subjects/{subject}/versions/{version}", getVersion},
		{"DELETE", "subjects/{subject}/versions/{version}", deleteVersions},
		{"GET", "subjects/{subject}/versions/{version}/schema", textOf(getVersion)},
		{"GET", "subjects/{subject}/versions/{version}/referencedby", listReferrers},
		{"POST", "compatibility/subjects/{subject}/versions", checkCompatibility},
		{"POST", "compatibility/subjects/{subject}/versions/{version}", checkCompatibility},
	}
	for _, suffix := range []string{"", "/{subject}"} {
		list = append(list,
			route{"GET", "config" + suffix, getConfig}, route{"PUT", "config" + suffix, putConfig},
			route{"DELETE", "config" + suffix, deleteConfig},
			route{"GET", "mode" + suffix, getMode}, route{"PUT", "mode" + suffix, putMode},
			route{"DELETE", "mode" + suffix, deleteMode})
	}
	return list
}

// identity returns the id of the Kafka cluster that the registry belongs to.
func identity(clusterID string) any {
	clusters := map[string]string{"kafka-cluster": clusterID, "schema-registry-cluster": "schema-registry"}
	return map[string]any{"scope": map[string]any{"path": []string{}, "clusters": clusters}}
}

// schemaResponse is a schema or a version.
type schemaResponse struct {
	Subject    string             `json:"subject,omitempty"`
	Version    int32              `json:"version,omitempty"`
	ID         int32              `json:"id,omitempty"`
	GUID       string             `json:"guid,omitempty"`
	Type       string             `json:"schemaType,omitempty"` // omitted for Avro
	References []schema.Reference `json:"references,omitempty"`
	Schema     string             `json:"schema,omitempty"`
	Deleted    bool               `json:"deleted,omitempty"`
}

// acceptsNewFields reports whether the client has announced that it ignores unknown fields. Other clients get the
// responses of Confluent Platform 7, because some reject anything else.
func (r *request) acceptsNewFields() bool {
	return len(r.http.Request.Header.Peek("Confluent-Accept-Unknown-Properties")) > 0
}

func (r *request) response(v schema.Version) (schemaResponse, error) {
	text, err := r.registry.Format(r.ctx, v.Schema, r.query("format"))
	out := schemaResponse{
		Subject: v.Subject, Version: v.Number, ID: v.ID, References: v.References, Schema: text, Deleted: v.Deleted,
	}
	if v.Type != serde.Avro {
		out.Type = v.Type
	}
	if r.acceptsNewFields() {
		out.GUID = v.GUID
	}
	return out, err
}

// textOf responds with the schema alone.
func textOf(get handler) handler {
	return func(r *request) (any, error) {
		out, err := get(r)
		if err != nil {
			return nil, err
		}
		return rawText(out.(schemaResponse).Schema), nil
	}
}

func (r *request) schema() (schema.Schema, error) {
	if guid, ok := r.path["{guid}"]; ok {
		return r.registry.SchemaByGUID(r.ctx, r.who, guid)
	}
	id, err := r.id()
	if err != nil {
		return schema.Schema{}, err
	}
	return r.registry.Schema(r.ctx, r.who, id)
}

// getSchema ignores the parameter subject, which selects a context in Confluent's registry.
func getSchema(r *request) (any, error) {
	s, err := r.schema()
	if err != nil {
		return nil, err
	}
	out, err := r.response(schema.Version{Schema: s})
	if _, byID := r.path["{id}"]; byID {
		out.ID = 0
	} else {
		out.GUID = s.GUID
	}
	return out, err
}

func listIDsOfGUID(r *request) (any, error) {
	s, err := r.schema()
	return []map[string]any{{"context": ".", "id": s.ID}}, err
}

// selected applies the parameter deletedOnly to the versions of a subject.
func (r *request) selected(versions []schema.Version) []schema.Version {
	return slices.DeleteFunc(versions, func(v schema.Version) bool { return r.flag("deletedOnly") && !v.Deleted })
}

func (r *request) includesDeleted() bool { return r.flag("deleted") || r.flag("deletedOnly") }

// subjectPrefix returns the parameter of that name. ":*:" means all contexts.
func (r *request) subjectPrefix() string {
	if prefix := r.query("subjectPrefix"); prefix != ":*:" {
		return prefix
	}
	return ""
}

func listSubjects(r *request) (any, error) {
	subjects, err := r.registry.Subjects(r.ctx, r.who, r.subjectPrefix(), r.includesDeleted())
	var names []string
	for _, versions := range subjects {
		if name, n := versions[0].Subject, len(versions); len(r.selected(versions)) == n {
			names = append(names, name)
		}
	}
	return page(r, names), err
}

func listSchemas(r *request) (any, error) {
	subjects, err := r.registry.Subjects(r.ctx, r.who, r.subjectPrefix(), r.flag("deleted"))
	if err != nil {
		return nil, err
	}
	var all []schema.Version
	for _, versions := range subjects {
		if r.flag("latestOnly") {
			versions = versions[len(versions)-1:]
		}
		all = append(all, versions...)
	}
	list, bytes := []schemaResponse{}, 0
	for _, v := range page(r, all) {
		out, err := r.response(v)
		if err != nil {
			return nil, err
		}
		if list, bytes = append(list, out), bytes+len(out.Schema); bytes > bodiesBytesMax {
			return nil, schema.Errorf(schema.TooLarge, "The response would exceed %d bytes of schemas: "+
				"filter with the subjectPrefix parameter, or page with the offset and limit parameters.", bodiesBytesMax)
		}
	}
	return list, nil
}

func (r *request) versionsOfID() (keys []schema.Key, err error) {
	id, err := r.id()
	if err != nil {
		return nil, err
	}
	versions, err := r.registry.VersionsOf(r.ctx, r.who, id, r.flag("deleted"))
	for _, v := range versions {
		keys = append(keys, v.Key())
	}
	return keys, err
}

func listVersionsOfID(r *request) (any, error) {
	keys, err := r.versionsOfID()
	return page(r, keys), err
}

func listSubjectsOfID(r *request) (any, error) {
	keys, err := r.versionsOfID()
	var names []string
	for _, k := range keys {
		names = append(names, k.Subject)
	}
	return page(r, slices.Compact(names)), err
}

func listVersions(r *request) (any, error) {
	versions, err := r.registry.Versions(r.ctx, r.who, r.subject(), r.includesDeleted())
	var numbers []int32
	for _, v := range r.selected(versions) {
		numbers = append(numbers, v.Number)
	}
	return page(r, numbers), err
}

func getVersion(r *request) (any, error) {
	number, err := r.version()
	if err != nil {
		return nil, err
	}
	v, err := r.registry.Version(r.ctx, r.who, r.subject(), number, r.flag("deleted"))
	if err != nil {
		return nil, err
	}
	return r.response(v)
}

func listReferrers(r *request) (any, error) {
	number, err := r.version()
	if err != nil {
		return nil, err
	}
	ids, err := r.registry.ReferencedBy(r.ctx, r.who, r.subject(), number)
	return page(r, ids), err
}

func register(r *request) (any, error) {
	q, err := r.registration()
	if err != nil {
		return nil, err
	}
	v, err := r.registry.Register(r.ctx, r.who, q)
	if err != nil || !r.acceptsNewFields() {
		return schemaResponse{ID: v.ID}, err
	}
	// Without the schema, a client caches what it sent. Python's needs that to be a Protobuf descriptor, and not text.
	return schemaResponse{Subject: v.Subject, Version: v.Number, ID: v.ID, GUID: v.GUID}, nil
}

func lookup(r *request) (any, error) {
	q, err := r.registration()
	if err != nil {
		return nil, err
	}
	v, err := r.registry.Lookup(r.ctx, r.who, q.Subject, q.Draft, r.flag("deleted"))
	if err != nil {
		return nil, err
	}
	return r.response(v)
}

func deleteVersions(r *request) (any, error) {
	number, err := r.version()
	if err != nil {
		return nil, err
	}
	numbers, err := r.registry.Delete(r.ctx, r.who, r.subject(), number, r.flag("permanent"))
	if err != nil || number == 0 {
		return numbers, err
	}
	return numbers[0], nil
}

func checkCompatibility(r *request) (any, error) {
	number, err := r.version()
	if err != nil {
		return nil, err
	}
	q, err := r.registration()
	if err != nil {
		return nil, err
	}
	messages, err := r.registry.Check(r.ctx, r.who, q.Subject, number, q.Draft)
	out := map[string]any{"is_compatible": len(messages) == 0}
	if r.flag("verbose") {
		out["messages"] = append([]string{}, messages...)
	}
	return out, err
}
