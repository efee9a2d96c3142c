package fleet

import (
	"context"
	"crypto/ed25519"
	"slices"
	"strings"
	"time"
)

// Match returns the gateways whose name, id or NAME/ID equals name.
func Match(all []Gateway, name string) []Gateway {
	return slices.DeleteFunc(slices.Clone(all), func(g Gateway) bool {
		return name != g.Key() && name != g.Name && name != g.ID
	})
}

// Configurable returns the gateways that accept remote configurations.
func Configurable(all []Gateway) []Gateway {
	return slices.DeleteFunc(slices.Clone(all), func(g Gateway) bool { return g.Configuration == nil })
}

// Forget deletes the report with the given key. A gateway that still runs reappears with its next report.
func Forget(ctx context.Context, s *Session, reportTopic, key string) error {
	topic, err := FindTopic(ctx, s, reportTopic)
	if err != nil {
		return err
	}
	_, err = s.Put(ctx, topic, key, nil)
	return err
}

// Rollout is a configuration to be sent to gateways.
type Rollout struct {
	To       string    // a name, NAME/ID or [Everybody]
	Config   string    // YAML
	Gateways []Gateway // the known recipients
}

// Publish signs the configuration and writes it to the topic, which it creates if necessary. It returns the new
// revision, which is higher than any in the topic and any that a recipient has reported.
func (r Rollout) Publish(ctx context.Context, s *Session, configTopic string, key ed25519.PrivateKey) (int64, error) {
	topic, err := s.Have(ctx, configTopic)
	if err != nil {
		return 0, err
	}
	latest, err := s.Latest(ctx, topic)
	if err != nil {
		return 0, err
	}
	last := int64(0)
	for _, g := range Configurable(r.Gateways) {
		last = max(last, g.Configuration.Revision, g.Configuration.Trial)
	}
	public := key.Public().(ed25519.PublicKey)
	for _, e := range latest {
		// Any client with write access could have stored a huge revision, so only verified ones apply.
		if signed, err := DecodeSigned(e.Value); err == nil && signed.Verify(public) == nil {
			last = max(last, signed.Revision)
		}
	}
	signed := Sign(key, r.To, NextRevision(time.Now(), last), r.Config)
	_, err = s.Put(ctx, topic, r.To, signed.Encode())
	return signed.Revision, err
}

// Replaced returns the configurations that the rollout will replace although they have another addressee: those for
// single gateways if it is for all, and the one for all if it is for a single gateway.
func (r Rollout) Replaced(
	ctx context.Context, s *Session, configTopic string, key ed25519.PublicKey,
) ([]Signed, error) {
	topic, err := s.Have(ctx, configTopic)
	if err != nil {
		return nil, err
	}
	latest, err := s.Latest(ctx, topic)
	if err != nil {
		return nil, err
	}
	var sent []Signed
	for _, e := range latest {
		if signed, err := DecodeSigned(e.Value); err == nil && signed.Verify(key) == nil {
			sent = append(sent, signed)
		}
	}
	return r.replaced(sent), nil
}

func (r Rollout) replaced(sent []Signed) (replaced []Signed) {
	covers := func(wide, narrow string) bool {
		return wide == Everybody || wide == narrow || strings.HasPrefix(narrow, wide+"/")
	}
	for _, old := range sent {
		superseded := slices.ContainsFunc(sent, func(s Signed) bool {
			return s.Revision > old.Revision && (covers(s.To, old.To) || covers(s.To, r.To))
		})
		overlaps := covers(r.To, old.To) || covers(old.To, r.To)
		if old.To != r.To && overlaps && !superseded && strings.TrimSpace(old.Config) != "" {
			replaced = append(replaced, old)
		}
	}
	slices.SortFunc(replaced, func(a, b Signed) int { return strings.Compare(a.To, b.To) })
	return replaced
}

// Outcome is what one gateway has done with a revision.
type Outcome struct {
	Gateway string `json:"gateway"`
	Outcome string `json:"outcome"`
	Reason  string `json:"reason,omitempty"`
}

// Outcomes finds each recipient's outcome for a revision in the reports, and counts the recipients that have none yet.
func (r Rollout) Outcomes(reports []Gateway, revision int64) (outcomes []Outcome, pending int) {
	for _, recipient := range r.Gateways {
		o := Outcome{Gateway: recipient.Key(), Outcome: "no answer yet"}
		var c Configuration
		i := slices.IndexFunc(reports, func(g Gateway) bool { return g.Key() == o.Gateway })
		if i >= 0 && reports[i].Configuration != nil {
			c = *reports[i].Configuration
		}
		switch {
		case c.Last == revision:
			o.Outcome, o.Reason = c.Outcome, c.Reason
		case c.Revision > revision || c.Trial > revision:
			o.Outcome = "replaced by a newer one"
		case c.Trial == revision:
			o.Reason = "the gateway is still testing the new configuration"
			pending++
		default:
			pending++
		}
		outcomes = append(outcomes, o)
	}
	return outcomes, pending
}
