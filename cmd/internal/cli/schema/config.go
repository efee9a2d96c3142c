package schema

import (
	"cmp"
	"errors"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"sluice/cmd/internal/cli"
)

func configCommand() *cobra.Command {
	var compatibility, mode string
	c := &cobra.Command{
		Use: "config [SUBJECT]",
		Short: "Show or set the compatibility level and mode (such as read-only) of the schema registry or " +
			"of one subject",
		Example: "  sluice schema config orders-value --compatibility full_transitive",
		Args:    cli.Args(cobra.MaximumNArgs(1)),
	}
	c.Flags().StringVar(&compatibility, "compatibility", "",
		"compatibility level: none, backward, forward or full; append _transitive, as in full_transitive, "+
			"to check against all versions instead of only the latest")
	c.Flags().StringVar(&mode, "mode", "",
		"schema registry mode to set: readwrite, readonly, import, "+
			"or readonly_override (read-only even for subjects that have their own mode)")
	return withRegistry(c, func(s session) error {
		subject := sr.GlobalSubject
		if len(s.args) > 0 {
			subject = s.args[0]
		}
		if err := s.configure(subject, strings.ToUpper(compatibility), strings.ToUpper(mode)); err != nil {
			return err
		}
		out, err := s.settings(subject, true)
		if err != nil {
			return err
		}
		return cli.Print(c, out, func(t *cli.Table) {
			t.Row("compatibility", out.Compatibility)
			t.Row("mode", out.Mode)
		})
	})
}

// settings are those of a subject, or the global ones. An empty field is not set.
type settings struct {
	Subject       string `json:"subject,omitempty"`
	Compatibility string `json:"compatibility,omitempty"`
	Normalize     bool   `json:"normalize,omitempty"`
	Mode          string `json:"mode,omitempty"`
}

// settings returns a subject's own settings, or with effective those that apply to it.
func (s session) settings(subject string, effective bool) (settings, error) {
	ctx := s.ctx
	if effective {
		ctx = sr.WithParams(ctx, sr.DefaultToGlobal)
	}
	var config struct {
		CompatibilityLevel string
		Normalize          bool
	}
	var mode struct{ Mode string }
	err := cmp.Or(ignoreNotFound(s.client.Do(ctx, "GET", settingPath("config", subject), nil, &config)),
		ignoreNotFound(s.client.Do(ctx, "GET", settingPath("mode", subject), nil, &mode)))
	return settings{subject, config.CompatibilityLevel, config.Normalize, mode.Mode}, err
}

// configure sets the values that are not empty. A read-only mode prevents other changes, so it is set last.
func (s session) configure(subject, compatibility, mode string) error {
	steps := [][3]string{{"mode", "mode", mode}, {"config", "compatibility", compatibility}}
	if strings.HasPrefix(mode, "READONLY") {
		steps[0], steps[1] = steps[1], steps[0]
	}
	for _, step := range steps {
		if path, field, value := step[0], step[1], step[2]; value != "" {
			err := s.client.Do(s.ctx, "PUT", settingPath(path, subject), map[string]string{field: value}, nil)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func settingPath(kind, subject string) string {
	return strings.TrimSuffix("/"+kind+"/"+url.PathEscape(subject), "/")
}

func ignoreNotFound(err error) error {
	if e, ok := errors.AsType[*sr.ResponseError](err); ok && sr.IsNotFoundError(e.ErrorCode) {
		return nil
	}
	return err
}
