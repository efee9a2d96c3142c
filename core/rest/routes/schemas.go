package routes

import (
	"context"
	"net/http"
	"strconv"

	"sluice/core/rest/api"
	"sluice/core/schema"
	"sluice/core/schema/diff"
	"sluice/core/schema/registry"
)

func schemaRoutes(n Node) []api.Route {
	return []api.Route{
		api.Get("schemas", "List the subjects of the schema registry", n.listSubjects, api.Paged...),
		api.Change("POST", "schemas", "Register a schema", n.registerSchema),
		api.Get("schemas/{subject}", "List the versions of a subject, newest first", n.describeSubject, api.Paged...),
		api.Get("schemas/{subject}/{version}", "Show a version of a subject: a number, or latest", n.showSchema),
		api.Get("schemas/{subject}/compare/{from}/{to}", "Compare two versions of a subject", n.compareSchemas),
	}
}

// caller returns the sender of a request to the schema registry.
func (n Node) caller(c *api.Call) (registry.Caller, error) {
	if n.Schemas == nil {
		return registry.Caller{}, api.Refuse(http.StatusNotImplemented, "the schema registry is off on this node").
			Hinted("set schemaRegistry.listen in the node's configuration")
	}
	principal, err := n.Principal(c.Who)
	return registry.Caller{Principal: principal, Host: c.Who.Host}, err
}

type listedVersion struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	ID      int32  `json:"id"`
	Type    string `json:"type"`
	Deleted bool   `json:"deleted,omitempty"` // soft-deleted
}

func listVersion(v schema.Version) listedVersion {
	return listedVersion{v.Subject, v.Number, v.ID, v.Type, v.Deleted}
}

type subjectPage struct {
	Subjects []listedVersion `json:"subjects"` // the latest version of each
	Total    int             `json:"total"`
}

func (n Node) listSubjects(ctx context.Context, c *api.Call) (out subjectPage, err error) {
	who, err := n.caller(c)
	if err != nil {
		return out, err
	}
	subjects, err := n.Schemas.Subjects(ctx, who, "", false)
	for _, versions := range subjects {
		out.Subjects = append(out.Subjects, listVersion(versions[len(versions)-1]))
	}
	out.Subjects, out.Total = api.Page(c, out.Subjects, func(v listedVersion) string { return v.Subject })
	return out, err
}

type describedSubject struct {
	Compatibility string          `json:"compatibility"`
	Mode          string          `json:"mode"`
	Versions      []listedVersion `json:"versions"`
	Total         int             `json:"total"`
}

func (n Node) describeSubject(ctx context.Context, c *api.Call) (out describedSubject, err error) {
	who, err := n.caller(c)
	if err != nil {
		return out, err
	}
	versions, err := n.Schemas.Versions(ctx, who, c.Path("subject"), true)
	if err != nil {
		return out, err
	}
	for i := range versions {
		out.Versions = append(out.Versions, listVersion(versions[len(versions)-1-i]))
	}
	out.Versions, out.Total = api.Page(c, out.Versions, func(v listedVersion) string {
		return strconv.Itoa(int(v.Version))
	})
	_, settings, err := n.Schemas.Settings(ctx, who, c.Path("subject"))
	out.Compatibility, out.Mode = string(settings.Compatibility), string(settings.Mode)
	return out, err
}

type shownSchema struct {
	listedVersion
	Schema     string             `json:"schema"` // indented
	References []schema.Reference `json:"references,omitempty"`
}

// version returns the version that a value in the path names. A number may name a soft-deleted one.
func (n Node) version(ctx context.Context, c *api.Call, name string) (registry.Caller, schema.Version, error) {
	who, err := n.caller(c)
	if err != nil {
		return who, schema.Version{}, err
	}
	number := int64(schema.Latest)
	if text := c.Path(name); text != "latest" {
		if number, err = strconv.ParseInt(text, 10, 32); err != nil || number < 1 {
			return who, schema.Version{},
				api.Refuse(http.StatusBadRequest, "invalid version %q: use a positive number, or latest", text)
		}
	}
	v, err := n.Schemas.Version(ctx, who, c.Path("subject"), int32(number), number != schema.Latest)
	return who, v, err
}

func (n Node) showSchema(ctx context.Context, c *api.Call) (shownSchema, error) {
	_, v, err := n.version(ctx, c, "version")
	return shownSchema{listVersion(v), diff.Indent(v.Text), v.References}, err
}

type schemaComparison struct {
	Lines         []diff.Line `json:"lines"`
	Compatibility string      `json:"compatibility"` // the subject's level
	Problems      []string    `json:"problems"`      // why to could not follow from at that level
}

func (n Node) compareSchemas(ctx context.Context, c *api.Call) (out schemaComparison, err error) {
	who, from, err := n.version(ctx, c, "from")
	if err != nil {
		return out, err
	}
	_, to, err := n.version(ctx, c, "to")
	if err != nil {
		return out, err
	}
	_, settings, err := n.Schemas.Settings(ctx, who, from.Subject)
	if err != nil {
		return out, err
	}
	problems, err := n.Schemas.Compare(ctx, to.Schema, from, settings.Compatibility)
	lines := diff.Lines(from.Text, to.Text)
	return schemaComparison{lines, string(settings.Compatibility), append([]string{}, problems...)}, err
}

type newSchema struct {
	Subject    string             `json:"subject"`
	Type       string             `json:"type,omitempty"` // AVRO by default, PROTOBUF or JSON
	Schema     string             `json:"schema"`
	References []schema.Reference `json:"references,omitempty"`
}

func (n Node) registerSchema(ctx context.Context, c *api.Call, b *newSchema) (listedVersion, error) {
	who, err := n.caller(c)
	if err != nil {
		return listedVersion{}, err
	}
	draft := registry.Draft{Type: b.Type, Text: b.Schema, References: b.References}
	v, err := n.Schemas.Register(ctx, who, registry.Registration{Subject: b.Subject, Draft: draft})
	return listVersion(v), err
}
