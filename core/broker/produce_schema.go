package broker

import (
	"context"
	"fmt"
	"strings"
	"time"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/record"
	"sluice/core/schema"
	"sluice/core/serde"
)

// schemaSyncTimeout limits how long a Produce request waits for the schema registry. The producer then retries.
const schemaSyncTimeout = 3 * time.Second

// schemaValidator checks the records of one Produce request against the topics' schema validation settings.
type schemaValidator struct {
	ctx     context.Context
	schemas *Schemas
	synced  bool  // the replica is brought up to date at most once per request, at the first unknown id
	syncErr error // of that attempt
	// verdicts has the reason to reject an id, or "" to accept it.
	verdicts map[schemaUse]string
}

// schemaUse is an id in the keys or values of a topic.
type schemaUse struct {
	topic, part, strategy string
	id                    serde.ID
}

// validateSchemas checks batches that have passed all other checks. It decompresses them only if the topic requires a
// schema.
func (p *produce) validateSchemas(topic string, settings *meta.TopicSettings, batches []byte) *kcode.Refusal {
	if !settings.KeySchema.Required && !settings.ValueSchema.Required {
		return nil
	}
	if p.validator == nil {
		p.validator = &schemaValidator{ctx: p.ctx, schemas: p.b.Schemas(), verdicts: map[schemaUse]string{}}
	}
	return p.validator.check(topic, settings, batches)
}

func (v *schemaValidator) check(topic string, settings *meta.TopicSettings, batches []byte) *kcode.Refusal {
	var bad []kcode.Record
	var index, rejected int32
	var unavailable error
	each := func(r record.Record) error {
		var reason string
		reason, unavailable = v.reason(topic, "key", settings.KeySchema, header(r, serde.KeyHeader), r.Key)
		if reason == "" && unavailable == nil {
			reason, unavailable = v.reason(topic, "value", settings.ValueSchema, header(r, serde.ValueHeader), r.Value)
		}
		if reason != "" {
			if rejected++; len(bad) < errorRecordsMax {
				bad = append(bad, kcode.Record{Index: index, Message: reason})
			}
		}
		index++
		return unavailable
	}
	for len(batches) > 0 {
		b, rest, err := record.Next(batches)
		if err == nil {
			err = b.Each(each)
		}
		switch {
		case unavailable != nil: // a code that producers retry, and that says that nothing was written
			return kcode.Refuse(kcode.NotEnoughReplicas, "%v", unavailable)
		case err != nil:
			return &kcode.Refusal{Code: recordCode(err), Message: err.Error()}
		}
		batches = rest
	}
	if rejected == 0 {
		return nil
	}
	v.schemas.rejected.Add(int(rejected))
	return &kcode.Refusal{Code: kcode.InvalidRecord, Message: bad[0].Message, Records: bad}
}

// header returns the value of the last header with a name, as Confluent's deserializers do.
func header(r record.Record, name string) (value []byte) {
	for _, h := range r.Headers {
		if h.Key == name {
			value = h.Value
		}
	}
	return value
}

// reason returns why a key or value is rejected, or "". It returns an error if the registry is unavailable.
func (v *schemaValidator) reason(topic, part string, rule meta.SchemaValidation, header, data []byte) (string, error) {
	if !rule.Required || data == nil {
		return "", nil
	}
	id, _, ok := serde.Unframe(header, data)
	if !ok {
		return fmt.Sprintf("Topic %s requires a registered schema, but the record's %s has no schema id. "+
			"Write it with a schema registry serializer.", topic, part), nil
	}
	use := schemaUse{topic, part, rule.Strategy, id}
	reason, known := v.verdicts[use]
	if known {
		return reason, nil
	}
	accepted := v.registered(use)
	if !accepted && !v.synced {
		ctx, cancel := context.WithTimeout(v.ctx, schemaSyncTimeout)
		defer cancel()
		v.synced, v.syncErr = true, v.schemas.Sync(ctx)
		accepted = v.registered(use)
	}
	switch {
	case accepted:
	case v.syncErr != nil:
		return "", v.syncErr
	case rule.Strategy == meta.TopicNameStrategy:
		reason = fmt.Sprintf("The schema id %s of the record's %s is not registered under the subject %s-%[2]s.", id,
			part, topic)
	default:
		reason = fmt.Sprintf("The schema id %s of the record's %s is not registered under a subject that topic %s "+
			"accepts (subject name strategy: %s).", id, part, topic, rule.Strategy)
	}
	if len(v.verdicts) < errorRecordsMax { // arbitrary bytes make arbitrarily many ids
		v.verdicts[use] = reason
	}
	return reason, nil
}

func (v *schemaValidator) registered(use schemaUse) (found bool) {
	_ = v.schemas.Read(func(s *schema.State) error {
		id := use.id.Number
		if id == 0 {
			id = s.IDOf(use.id.GUID)
		}
		found = s.Registered(id, use.accepts)
		return nil
	})
	return found
}

// accepts reports whether the strategy could have named a subject. A record name has no hyphen.
func (u schemaUse) accepts(subject string) bool {
	if u.strategy == meta.RecordNameStrategy {
		return !strings.Contains(subject, "-")
	}
	name, ok := strings.CutPrefix(subject, u.topic+"-")
	if u.strategy == meta.TopicRecordNameStrategy {
		return ok && name != "key" && name != "value" && !strings.Contains(name, "-")
	}
	return ok && name == u.part
}
