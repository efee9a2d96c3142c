package main

import (
	"fmt"
	"strings"
	"time"
)

// event is a line of a program: the time in milliseconds, and one of
//
//	sent NUMBER
//	acked NUMBER
//	read PARTITION OFFSET NUMBER
//	committed                       everything that this program has read
//	repeats                         the producer sends again without idempotence, so records may be there twice, and behind later ones
//	error TEXT                      it has reached the application
type event struct {
	at     time.Time
	member string // the program
	kind   string
	number int
	position
	text string
}

type position struct{ partition, offset int }

func parse(member, text string) ([]event, error) {
	var events []event
	for line := range strings.Lines(text) {
		e, err := parseLine(strings.TrimSuffix(line, "\n"))
		if err != nil {
			return nil, fmt.Errorf("line %d, %q: %w", len(events)+1, line, err)
		}
		e.member = member
		events = append(events, e)
	}
	return events, nil
}

func parseLine(line string) (e event, err error) {
	var ms int64
	if _, err := fmt.Sscan(line, &ms, &e.kind); err != nil {
		return e, fmt.Errorf("expected a timestamp and an event type: %w", err)
	}
	e.at = time.UnixMilli(ms)
	_, rest, _ := strings.Cut(line, e.kind)
	switch e.kind {
	case "sent", "acked":
		_, err = fmt.Sscan(rest, &e.number)
	case "read":
		_, err = fmt.Sscan(rest, &e.partition, &e.offset, &e.number)
	case "error":
		e.text = strings.TrimSpace(rest)
	case "committed", "repeats":
	default:
		err = fmt.Errorf("unknown event type %q", e.kind)
	}
	return e, err
}
