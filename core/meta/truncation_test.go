package meta

import "testing"

func TestResumeAfterTruncations(t *testing.T) {
	var p Partition
	p.truncate(10, 40)
	p.truncate(20, 70)
	for _, c := range []struct {
		offset int64
		epoch  int32
		want   int64
	}{{100, 0, 40}, {30, 0, 30}, {100, 10, 70}, {60, 15, 60}, {100, 20, 100}, {-1, 0, -1}} {
		if got := p.Resume(c.offset, c.epoch); got != c.want {
			t.Errorf("offset %d of epoch %d resumes at %d, want %d", c.offset, c.epoch, got, c.want)
		}
	}
	for i := range int32(3 * truncationsMax) {
		p.truncate(30+i, 200)
	}
	kept := 0
	for x := p.Truncated; x != nil; x = x.Before {
		kept++
	}
	if got := p.Resume(100, 0); got != 40 || kept != truncationsMax {
		t.Errorf("%d truncations are kept, and the oldest offset resumes at %d, want 40", kept, got)
	}
}

func TestTruncationsWaitForTheLevel(t *testing.T) {
	for level, want := range map[Level]int64{LevelRecovery - 1: 100, LevelRecovery: 0} {
		s, do := registered(t, 1)
		voters := []Server{server(1, "a")}
		do(&SetLevel{Level: level})
		do(&CreateTopics{
			Shards: []ShardSpec{{ID: 1, Voters: voters}},
			Topics: []TopicSpec{{Name: "t", ID: TopicID{1}, Shards: []ShardID{1}}},
		})
		do(&ReportShard{Shard: 1, Term: 2, Leader: 1})
		do(&LoseShard{Shard: 1, ModIndex: s.Image().Shard(1).ModIndex, Term: 2})
		do(&RefoundShard{Shard: 1, Voters: voters})
		if got := reread(t, s.Image()).Partition(TopicID{1}, 0).Resume(100, 0); got != want {
			t.Errorf("level %d: offset 100 resumes at %d, want %d", level, got, want)
		}
	}
}

func TestRescueIsRecordedOnce(t *testing.T) {
	s, do := registered(t, 1)
	do(&SetLevel{Level: LevelRecovery})
	do(&CreateTopics{
		Shards: []ShardSpec{{ID: 1, Voters: []Server{server(1, "a")}}},
		Topics: []TopicSpec{{Name: "t", ID: TopicID{1}, Shards: []ShardID{1}}},
	})
	do(&ReportShard{Shard: 1, Term: 7, Leader: 1})
	if _, ok := s.Image().RescuedIn(1, 30); ok {
		t.Error("elections count as a rescue")
	}
	from, _ := s.Image().RescuedIn(1, 1003) // the survivor had missed elections
	c := &ReportRescue{
		Report: ReportShard{Shard: 1, Term: 1003, Leader: 1}, From: from,
		Ends: map[TopicID]map[int32]int64{{1}: {0: 40}},
	}
	do(c)
	do(c)
	p := s.Image().Partition(TopicID{1}, 0)
	if p.Resume(100, 0) != 40 || p.Truncated.Before != nil || p.TruncationEpoch() > epochs(s.Image(), "t")[0] {
		t.Errorf("truncation %+v, leader epochs %v", p.Truncated, epochs(s.Image(), "t"))
	}
}
