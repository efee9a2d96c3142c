package meta

import (
	"bytes"
	"slices"
	"testing"
)

func TestDeletedTopicsArePurgedIfTheyWereEverTiered(t *testing.T) {
	for level, want := range map[Level][]TopicID{LevelTiering: {{1}, {2}}, LevelTiering - 1: nil} {
		x := &transition{Image: &Image{level: level}}
		for id, name := range map[TopicID]string{{1}: "on", {2}: "off", {3}: "never"} {
			x.putTopic(&Topic{ID: id, Name: name})
			if name != "never" {
				x.setConfig(ResourceTopic, name, map[string]string{remoteEnable: "true"})
			}
		}
		(&AlterConfigs{Changes: []ConfigChange{{Type: ResourceTopic, Name: "off", Replace: true}}}).apply(x)
		(&DeleteTopics{IDs: []TopicID{{1}, {2}, {3}}}).apply(x)
		var snapshot bytes.Buffer
		if err := x.WriteSnapshot(&snapshot); err != nil {
			t.Fatal(err)
		}
		image, err := ReadSnapshot(&snapshot)
		if err != nil || !slices.Equal(slices.Collect(image.Purges()), want) {
			t.Errorf("level %d: %v, %v", level, slices.Collect(x.Purges()), err)
		}
	}
}

func TestInvalidTieringOfAnEarlierReleaseBlocksNoOtherChange(t *testing.T) {
	x := &transition{Image: &Image{level: LevelTiering}}
	x.setConfig(ResourceTopic, "t", map[string]string{remoteEnable: "true", cleanupPolicy: "compact"})
	change := ConfigChange{Type: ResourceTopic, Name: "t", Set: map[string]string{"segment.ms": "1000"}}
	if refused := x.CheckTiering(change); refused != nil {
		t.Error(refused)
	}
}
