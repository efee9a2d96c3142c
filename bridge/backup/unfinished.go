package backup

import (
	"fmt"
	"slices"
	"time"

	"sluice/core/systopic"
)

// UnfinishedError describes a restore that is running or has stopped before its end.
type UnfinishedError struct {
	Backup   time.Time
	Created  []string // topics that were new or empty, and can be deleted to abandon the restore
	Appended []string // topics that also have other records
	Cause    error    // why this run stopped; nil for the restore of another run
}

func (e *UnfinishedError) Error() string {
	text := fmt.Sprintf("the restore of the backup from %s is unfinished", e.Backup.Format(time.RFC3339))
	if topics := slices.Concat(e.Created, e.Appended); len(topics) > 0 {
		text += fmt.Sprintf(" (topics %s)", abbreviate(topics))
	}
	if e.Cause != nil {
		text += ": " + e.Cause.Error()
	}
	return text
}

func (e *UnfinishedError) Unwrap() error { return e.Cause }

func (e *UnfinishedError) add(topic string, appended bool) {
	switch {
	case topic == systopic.Restores:
	case appended:
		e.Appended = append(e.Appended, topic)
	default:
		e.Created = append(e.Created, topic)
	}
}

// unfinishedOf describes the restore that wrote the checkpoints.
func unfinishedOf(checkpoints map[topicPartition]checkpoint) *UnfinishedError {
	e := &UnfinishedError{}
	for of, m := range checkpoints {
		e.Backup, _ = time.Parse(timeInNames, m.State)
		e.add(of.topic, !m.Settings)
	}
	e.Created, e.Appended = unique(e.Created), unique(e.Appended)
	return e
}

// stopped describes this restore, which err has ended after its topics were created.
func (r *restore) stopped(s *State, err error) *UnfinishedError {
	e := &UnfinishedError{Backup: s.Time, Cause: err}
	for _, t := range s.Topics {
		e.add(t.Name, r.used[t.Name])
	}
	return e
}

// checkResumes rejects a selection of topics that omits one with a checkpoint. Finishing would delete the checkpoint,
// and nothing would show any more that the topic lacks records.
func (r *restore) checkResumes() error {
	names := r.Topics
	if r.As != "" {
		names = []string{r.As}
	}
	for of := range r.checkpoints {
		omitted := len(names) > 0 && !slices.Contains(names, of.topic) ||
			r.onePartition() && of.partition != int(*r.Source.Partition)
		if omitted && of.topic != systopic.Restores {
			return unfinishedOf(r.checkpoints)
		}
	}
	return nil
}
