package schema

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"sluice/cmd/internal/cli"
	"sluice/core/hint"
	"sluice/core/schema"
)

// referrersMax limits the versions that a hint names.
const referrersMax = 10

func parseReferences(c *cobra.Command, flags []string) (list []sr.SchemaReference, err error) {
	pattern := regexp.MustCompile(`^([^=]+)=(.+):(\d{1,9}|latest|-1)$`)
	for _, flag := range flags {
		m := pattern.FindStringSubmatch(flag)
		if m == nil {
			return nil, cli.Usagef(c, "invalid --reference %q: use NAME=SUBJECT:VERSION, where VERSION is a number "+
				"or latest", flag)
		}
		version := latest
		if m[3] != "latest" {
			version, _ = strconv.Atoi(m[3])
		}
		list = append(list, sr.SchemaReference{Name: m[1], Subject: m[2], Version: version})
	}
	return list, nil
}

func referenceFlags(references []sr.SchemaReference) string {
	var flags []string
	for _, r := range references {
		flags = append(flags, fmt.Sprintf("--reference %s=%s:%d", r.Name, r.Subject, r.Version))
	}
	return strings.Join(flags, " ")
}

func hasCode(err error, code int) bool {
	rejected, ok := errors.AsType[*sr.ResponseError](err)
	return ok && rejected.ErrorCode == code
}

// suggestReferences adds the subject's references to the error for an invalid schema that was sent without any.
func (s session) suggestReferences(err error, sent sr.Schema) error {
	if !hasCode(err, schema.InvalidSchema) || len(sent.References) > 0 {
		return err
	}
	v, _ := s.client.SchemaByVersion(s.ctx, s.args[0], latest) // a new subject has none to suggest
	if len(v.References) == 0 {
		return err
	}
	return hint.With(err, fmt.Sprintf("version %d of the subject references other schemas; "+
		"if your schema also uses them, add %s", v.Version, referenceFlags(v.References)))
}

// nameReferrers adds the referring versions to the error of a delete. The server's message cannot name them, because
// clients compare it. The version latest stands for all versions of the subject.
func (s session) nameReferrers(err error, subject string, version int) error {
	if !hasCode(err, schema.StillReferenced) {
		return err
	}
	var all []exported
	_ = s.client.Do(sr.WithParams(s.ctx, sr.ShowDeleted), "GET", "/schemas", nil, &all) // the hint then names none
	var names []string
	for _, v := range all {
		refers := slices.ContainsFunc(v.References, func(r sr.SchemaReference) bool {
			return r.Subject == subject && (r.Version == version || version == latest && v.Subject != subject)
		})
		if name := fmt.Sprintf("%s version %d", v.Subject, v.Version); refers && v.Deleted {
			names = append(names, name+" (soft-deleted)")
		} else if refers {
			names = append(names, name)
		}
	}
	fix := "first soft-delete the referencing versions, then delete them with --permanent"
	switch more := len(names) - referrersMax; {
	case len(names) == 0:
		return hint.With(err, fix+"; those versions may be in subjects that you lack permission to read")
	case more > 0:
		names = append(names[:referrersMax], fmt.Sprintf("and %d more", more))
	}
	return hint.With(err, fix+": "+strings.Join(names, ", "))
}

func (s session) note(format string, args ...any) {
	_, _ = fmt.Fprintf(s.c.ErrOrStderr(), "sluice: "+format+"\n", args...)
}
