package tier

import (
	"encoding/hex"
	"fmt"
	"path"
)

// The directories of a store. FORMAT.md describes them.
const (
	clustersDir = "clusters"
	headsDir    = "partitions"
	objectsDir  = "segments"
)

const headSuffix, segmentSuffix = ".json", ".segment"

// Place identifies a partition in a store.
type Place struct {
	Cluster string `json:"cluster"`
	TopicID string `json:"topicId"` // hexadecimal
	Index   int32  `json:"partition"`
}

func (s *Store) place(topic [16]byte, index int32) Place {
	return Place{Cluster: s.o.Cluster(), TopicID: hex.EncodeToString(topic[:]), Index: index}
}

func (p Place) heads() string { return path.Join(headsDir, p.Cluster, p.TopicID) }

func (p Place) head(life ID) string {
	return fmt.Sprintf("%s/%d-%016x%s", p.heads(), p.Index, life, headSuffix)
}

func (p Place) dir(life ID) string {
	return fmt.Sprintf("%s/%s/%s/%d-%016x", objectsDir, p.Cluster, p.TopicID, p.Index, life)
}

// objectFormat begins with the offset after the object, so that a listing returns the expired objects first.
const objectFormat = "%020d-%020d-%d-%016x"

func (p Place) object(e Extent) string {
	suffix := segmentSuffix
	if e.Depth > 0 {
		suffix = ".page"
	}
	return p.dir(e.Life) + "/" + fmt.Sprintf(objectFormat, e.Next, e.Base, e.Seq, e.Mark) + suffix
}

// parseObject returns the fields that the name of an object, or of its temporary file, contains.
func parseObject(name string) (e Extent, ok bool) {
	_, err := fmt.Sscanf(path.Base(name), objectFormat+".", &e.Next, &e.Base, &e.Seq, &e.Mark)
	return e, err == nil
}
