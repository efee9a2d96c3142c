package schema

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"sluice/cmd/internal/cli"
)

// export is the content of a registry.
type export struct {
	Versions []exported `json:"versions"`
	Settings []settings `json:"settings"`
}

// exported is a version in the form of Confluent's API.
type exported struct {
	Subject    string               `json:"subject"`
	Version    int                  `json:"version"`
	ID         int                  `json:"id"`
	GUID       string               `json:"guid,omitempty"`
	Type       string               `json:"schemaType,omitempty"`
	Schema     string               `json:"schema"`
	References []sr.SchemaReference `json:"references,omitempty"`
	Metadata   json.RawMessage      `json:"metadata,omitempty"`
	RuleSet    json.RawMessage      `json:"ruleSet,omitempty"`
	Deleted    bool                 `json:"deleted,omitempty"`
}

func exportCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "export", Short: "Print all subjects, versions and settings as JSON, for `sluice schema import`",
		Long: "Print all schema versions that you have permission to read, with their schema ids. " +
			"Soft-deleted versions are included.\n" +
			"You can also export schemas from Confluent Schema Registry, Karapace and Redpanda.",
		Example: "  sluice schema export --registry http://old-registry:8081 > schemas.json", Args: cli.Args(cobra.NoArgs),
	}
	return withRegistry(c, func(s session) error {
		subjects, err := s.client.Subjects(sr.WithParams(s.ctx, sr.ShowDeleted))
		if err != nil {
			return err
		}
		global, err := s.settings(sr.GlobalSubject, true)
		if err != nil {
			return err
		}
		out := export{Versions: []exported{}, Settings: []settings{global}}
		for _, subject := range slices.Sorted(slices.Values(subjects)) {
			if err := s.exportSubject(&out, subject); err != nil {
				return fmt.Errorf("export subject %s: %w", subject, err)
			}
		}
		if err := s.exportReferenced(&out); err != nil {
			return err
		}
		s.note("exported %d versions; any subjects for which you lack the Describe permission are omitted",
			len(out.Versions))
		return cli.PrintJSON(c, out)
	})
}

// exportReferenced adds the versions that the user may read only because an exported schema references them.
func (s session) exportReferenced(out *export) error {
	have := map[sr.SchemaReference]bool{}
	for _, v := range out.Versions {
		have[sr.SchemaReference{Subject: v.Subject, Version: v.Version}] = true
	}
	for i := 0; i < len(out.Versions); i++ { // the list grows
		for _, r := range out.Versions[i].References {
			if r.Name = ""; have[r] {
				continue
			}
			v, err := s.exportVersion(r.Subject, r.Version)
			if err != nil {
				return fmt.Errorf("export version %d of subject %s, which %s references: %w", r.Version, r.Subject,
					out.Versions[i].Subject, err)
			}
			have[r], out.Versions = true, append(out.Versions, v)
		}
	}
	return nil
}

func (s session) exportVersion(subject string, number int) (v exported, err error) {
	path := fmt.Sprintf("/subjects/%s/versions/%d", url.PathEscape(subject), number)
	err = s.client.Do(sr.WithParams(s.ctx, sr.ShowDeleted), "GET", path, nil, &v)
	return v, err
}

func (s session) exportSubject(out *export, subject string) error {
	all, err := s.client.SubjectVersions(sr.WithParams(s.ctx, sr.ShowDeleted), subject)
	if err != nil {
		return err
	}
	live, err := s.client.SubjectVersions(s.ctx, subject)
	if err := ignoreNotFound(err); err != nil {
		return err
	}
	for _, number := range all {
		v, err := s.exportVersion(subject, number)
		if err != nil {
			return err
		}
		v.Deleted = !slices.Contains(live, number)
		out.Versions = append(out.Versions, v)
	}
	own, err := s.settings(subject, false)
	if own != (settings{Subject: subject}) {
		out.Settings = append(out.Settings, own)
	}
	return err
}
