package schema

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"sluice/cmd/internal/cli"
	"sluice/core/hint"
)

func importCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "import FILE", Short: "Import the output of `sluice schema export`, with the same ids and versions",
		Long: "Import exported schemas with their original ids. Compatibility settings are also imported.\n" +
			"The schema registry is switched to IMPORT mode during the import, and its mode is reset afterwards.\n" +
			"The import stops at the first error. To retry a failed import, run the same command again.\n" +
			"After a failed import, the registry stays in IMPORT mode, " +
			"so that new schemas cannot take ids that the import needs.\n" +
			"The modes (such as read-only) of the source registry and its subjects are not imported.",
		Args: cli.Args(cobra.ExactArgs(1)),
	}
	return withRegistry(c, func(s session) error {
		text, err := readText(c, s.args[0])
		if err != nil {
			return err
		}
		var in export
		if json.Unmarshal([]byte(text), &in) != nil || in.Versions == nil {
			return fmt.Errorf("read %s: it is not the output of `sluice schema export`", s.args[0])
		}
		if err := s.client.SetMode(sr.WithParams(s.ctx, sr.Force), sr.ModeImport)[0].Err; err != nil {
			return err
		}
		if err := s.importAll(in); err != nil {
			return hint.With(err, "the registry stays in the mode IMPORT: correct the file and run the command again, "+
				"or run `sluice schema config --mode readwrite`")
		}
		if err := s.client.SetMode(s.ctx, sr.ModeReadWrite)[0].Err; err != nil {
			return err
		}
		return cli.Printf(c, map[string]int{"versions": len(in.Versions)}, "imported %d versions", len(in.Versions))
	})
}

func (s session) importAll(in export) error {
	ordered := referencedFirst(in.Versions)
	for _, v := range ordered {
		if err := s.client.Do(s.ctx, "POST", "/subjects/"+url.PathEscape(v.Subject)+"/versions", v, nil); err != nil {
			return fmt.Errorf("import version %d of subject %s: %w", v.Version, v.Subject, err)
		}
	}
	for _, v := range slices.Backward(ordered) {
		if !v.Deleted {
			continue
		}
		err := s.client.DeleteSchema(s.ctx, v.Subject, v.Version, sr.SoftDelete)
		if e, ok := errors.AsType[*sr.ResponseError](err); ok && e.ErrorCode == sr.ErrReferenceExists.Code {
			s.c.PrintErrf("note: version %d of subject %s is soft-deleted in the export, but was imported as active, "+
				"because another schema references it\n", v.Version, v.Subject)
		} else if err != nil {
			return fmt.Errorf("soft-delete version %d of subject %s: %w", v.Version, v.Subject, err)
		}
	}
	for _, set := range in.Settings {
		body := map[string]any{}
		if set.Compatibility != "" {
			body["compatibility"] = set.Compatibility
		}
		if set.Normalize {
			body["normalize"] = true
		}
		if len(body) == 0 {
			continue
		}
		if err := s.client.Do(s.ctx, "PUT", settingPath("config", set.Subject), body, nil); err != nil {
			return fmt.Errorf("import the settings of subject %q: %w", set.Subject, err)
		}
	}
	return nil
}

// referencedFirst orders versions so that each comes after those that it references.
func referencedFirst(versions []exported) (ordered []exported) {
	pending := map[sr.SubjectVersion]exported{}
	for _, v := range versions {
		pending[sr.SubjectVersion{Subject: v.Subject, Version: v.Version}] = v
	}
	var visit func(subject string, version int)
	visit = func(subject string, version int) {
		key := sr.SubjectVersion{Subject: subject, Version: version}
		if v, ok := pending[key]; ok {
			delete(pending, key)
			for _, r := range v.References {
				visit(r.Subject, r.Version)
			}
			ordered = append(ordered, v)
		}
	}
	for _, v := range versions {
		visit(v.Subject, v.Version)
	}
	return ordered
}
