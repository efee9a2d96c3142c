package stream

// NewReplayEngine makes an engine for stored records. They do not show when the cluster received them, so it marks no
// alert as delayed.
func NewReplayEngine(topic string, rules []Rule) *Engine {
	e := NewEngine(topic, rules)
	e.replay = true
	return e
}

// Finish ends a replay. newest is the time of the topic's newest record, whether or not it concerns a rule, and now is
// when the topic had no further record; both are in milliseconds. The groups are evaluated up to now, as by a bridge,
// or up to newest if the topic is a recording.
func (e *Engine) Finish(newest, now int64) {
	if now-newest >= recordingAge.Milliseconds() {
		now = newest
	}
	e.Advance(now)
	for _, r := range e.rules {
		r.each(nil, func(g *group) {
			g.lag = 0 // its backlog is complete
			g.follow(e.now)
		})
	}
	e.Flush()
}
