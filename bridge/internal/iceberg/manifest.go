package iceberg

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"

	"sluice/core/serde"
)

// partitionFieldID is the id that Iceberg gives the first partition field.
const partitionFieldID = 1000

// The memory of a decoded record beyond its encoded size, for the cache's limit.
const (
	fileOverhead     = 768
	manifestOverhead = 128
)

// entrySchema is Iceberg's manifest_entry, with the fields of the partition left open. Ids from 9000 are our own.
// They are inside data_file, because Iceberg 1.4 cannot read an entry with fields after it. Earlier releases had them
// there, which has the same binary encoding.
const entrySchema = `{"type":"record","name":"manifest_entry","fields":[
{"name":"status","type":"int","field-id":0},
{"name":"snapshot_id","type":["null","long"],"default":null,"field-id":1},
{"name":"sequence_number","type":["null","long"],"default":null,"field-id":3},
{"name":"file_sequence_number","type":["null","long"],"default":null,"field-id":4},
{"name":"data_file","field-id":2,"type":{"type":"record","name":"r2","fields":[
{"name":"content","type":"int","field-id":134},
{"name":"file_path","type":"string","field-id":100},
{"name":"file_format","type":"string","field-id":101},
{"name":"partition","type":{"type":"record","name":"r102","fields":[%s]},"field-id":102},
{"name":"record_count","type":"long","field-id":103},
{"name":"file_size_in_bytes","type":"long","field-id":104},
{"name":"lower_bounds","default":null,"field-id":125,"type":["null",{"type":"array","logicalType":"map","items":
{"type":"record","name":"k126_v127","fields":[
{"name":"key","type":"int","field-id":126},{"name":"value","type":"bytes","field-id":127}]}}]},
{"name":"upper_bounds","default":null,"field-id":128,"type":["null",{"type":"array","logicalType":"map","items":
{"type":"record","name":"k129_v130","fields":[
{"name":"key","type":"int","field-id":129},{"name":"value","type":"bytes","field-id":130}]}}]},
{"name":"sort_order_id","type":["null","int"],"default":null,"field-id":140},
{"name":"sluice_checksum","type":"string","field-id":9000},
{"name":"sluice_properties","type":"string","field-id":9001},
{"name":"sluice_flags","type":"long","field-id":9002}]}}]}`

// listSchema is Iceberg's manifest_file.
const listSchema = `{"type":"record","name":"manifest_file","fields":[
{"name":"manifest_path","type":"string","field-id":500},
{"name":"manifest_length","type":"long","field-id":501},
{"name":"partition_spec_id","type":"int","field-id":502},
{"name":"content","type":"int","field-id":517},
{"name":"sequence_number","type":"long","field-id":515},
{"name":"min_sequence_number","type":"long","field-id":516},
{"name":"added_snapshot_id","type":"long","field-id":503},
{"name":"added_files_count","type":"int","field-id":504},
{"name":"existing_files_count","type":"int","field-id":505},
{"name":"deleted_files_count","type":"int","field-id":506},
{"name":"added_rows_count","type":"long","field-id":512},
{"name":"existing_rows_count","type":"long","field-id":513},
{"name":"deleted_rows_count","type":"long","field-id":514},
{"name":"partitions","default":null,"field-id":507,"type":["null",{"type":"array","element-id":508,"items":
{"type":"record","name":"r508","fields":[
{"name":"contains_null","type":"boolean","field-id":509},
{"name":"contains_nan","type":["null","boolean"],"default":null,"field-id":518},
{"name":"lower_bound","type":["null","bytes"],"default":null,"field-id":510},
{"name":"upper_bound","type":["null","bytes"],"default":null,"field-id":511}]}}]},
{"name":"sluice_data_bytes","type":"long","field-id":9003},
{"name":"sluice_flags","type":"long","field-id":9002}]}`

var (
	listRecords          = recordsOf(listSchema)
	unpartitionedRecords = recordsOf(fmt.Sprintf(entrySchema, ""))
	// partitionedRecords has the same binary encoding as the schema in a file's header, which has other names.
	partitionedRecords = recordsOf(fmt.Sprintf(entrySchema, `{"name":"value","type":["null","int"]}`))
)

func (t Transform) records() serde.Schema {
	if t == Unpartitioned {
		return unpartitionedRecords()
	}
	return partitionedRecords()
}

type entryRecord struct {
	Status       int   `json:"status"` // 0 for existing, 1 for added
	Snapshot     int64 `json:"snapshot_id"`
	Sequence     int64 `json:"sequence_number"`
	FileSequence int64 `json:"file_sequence_number"`
	File         struct {
		Content   int                  `json:"content"`
		Path      string               `json:"file_path"`
		Format    string               `json:"file_format"`
		Partition map[string]Partition `json:"partition"`
		Rows      int64                `json:"record_count"`
		Bytes     int64                `json:"file_size_in_bytes"`
		Lower     []boundRecord        `json:"lower_bounds"`
		Upper     []boundRecord        `json:"upper_bounds"`
		SortOrder int                  `json:"sort_order_id"`

		Checksum   string `json:"sluice_checksum"`
		Properties string `json:"sluice_properties"`
		Flags      uint32 `json:"sluice_flags"`
	} `json:"data_file"`
}

type boundRecord struct {
	Key   int    `json:"key"`
	Value []byte `json:"value"`
}

type listRecord struct {
	Path          string          `json:"manifest_path"`
	Length        int64           `json:"manifest_length"`
	Spec          int             `json:"partition_spec_id"`
	Content       int             `json:"content"`
	Sequence      int64           `json:"sequence_number"`
	MinSequence   int64           `json:"min_sequence_number"`
	Snapshot      int64           `json:"added_snapshot_id"`
	AddedFiles    int64           `json:"added_files_count"`
	ExistingFiles int64           `json:"existing_files_count"`
	DeletedFiles  int64           `json:"deleted_files_count"`
	AddedRows     int64           `json:"added_rows_count"`
	ExistingRows  int64           `json:"existing_rows_count"`
	DeletedRows   int64           `json:"deleted_rows_count"`
	Partitions    []summaryRecord `json:"partitions"`
	DataBytes     int64           `json:"sluice_data_bytes"`
	Flags         uint32          `json:"sluice_flags"`
}

type summaryRecord struct {
	ContainsNull bool   `json:"contains_null"`
	ContainsNaN  bool   `json:"contains_nan"`
	Lower        []byte `json:"lower_bound"`
	Upper        []byte `json:"upper_bound"`
}

// manifest is an entry of a manifest list. It stands for all files of one partition.
type manifest struct {
	Summary
	name, location        string
	length                int64
	snapshot, minSequence int64
	added                 Totals
}

// summarize returns the entry for a manifest that a revision has written.
func summarize(files []File, r revision) manifest {
	m := manifest{Summary: Summary{Sequence: r.Sequence}, snapshot: r.ID, minSequence: r.Sequence}
	for _, f := range files {
		m.Partition, m.Flags, m.minSequence = f.Partition, m.Flags|f.Flags, min(m.minSequence, f.Sequence)
		m.Files, m.Rows, m.Bytes = m.Files+1, m.Rows+f.Rows, m.Bytes+f.Bytes
		if f.snapshot == r.ID {
			m.added.Files, m.added.Rows = m.added.Files+1, m.added.Rows+f.Rows
		}
	}
	return m
}

func (t *table) encodeManifest(location string, files []File, r revision) ([]byte, error) {
	records := make([]entryRecord, len(files))
	spec, transform := t.Transform.specOf(files[0].Partition)
	for i, f := range files {
		e := entryRecord{Snapshot: f.snapshot, Sequence: f.Sequence, FileSequence: f.Sequence}
		if f.snapshot == r.ID {
			e.Status = 1
		}
		d := &e.File
		d.Checksum, d.Properties, d.Flags = f.Checksum, string(mustJSON(f.Properties)), f.Flags
		d.Path, d.Format, d.Rows, d.Bytes, d.SortOrder = location+"/"+f.Name, "PARQUET", f.Rows, f.Bytes, t.sortOrder()
		d.Partition = (map[string]Partition{})
		if transform != Unpartitioned {
			d.Partition["value"] = f.Partition
		}
		for _, b := range f.Bounds { // a nil slice would be null
			d.Lower = append(d.Lower, boundRecord{b.Field, append([]byte{}, b.Lower...)})
			d.Upper = append(d.Upper, boundRecord{b.Field, append([]byte{}, b.Upper...)})
		}
		records[i] = e
	}
	partition, fields := "", []object{}
	if transform != Unpartitioned {
		fields = t.partitionJSON()
		kind := map[Transform]string{Day: `{"type":"int","logicalType":"date"}`, Month: `"int"`}[t.Transform]
		partition = fmt.Sprintf(`{"name":%q,"type":["null",%s],"default":null,"field-id":%d}`,
			t.partitionName(), kind, partitionFieldID)
	}
	return encodeContainer(transform.records(), map[string]string{
		"avro.schema": fmt.Sprintf(entrySchema, partition), "format-version": "2", "content": "data",
		"schema": string(mustJSON(t.schemaJSON(t.Schema))), "schema-id": strconv.Itoa(t.Schema),
		"partition-spec": string(mustJSON(fields)), "partition-spec-id": strconv.Itoa(spec),
		"sluice.snapshot-id": strconv.FormatInt(r.ID, 10), // makes the file's name unique to this commit
	}, records)
}

var errRecord = errors.New("it has an invalid entry")

// split divides a path in metadata into the location at the time of writing and the file's name.
func split(full, table, dir string) (location, name string, ok bool) {
	name = table + dir + path.Base(full)
	location, ok = strings.CutSuffix(full, "/"+name)
	return location, name, ok && ownName.MatchString(name)
}

func decodeManifest(data []byte, table string, t Transform) ([]File, int, error) {
	records, size, err := decodeContainer[entryRecord](t.records(), data)
	files := make([]File, len(records))
	for i, e := range records {
		d := e.File
		_, name, ok := split(d.Path, table, dataDir)
		var properties map[string]string
		if !ok || len(d.Lower) != len(d.Upper) || d.Bytes < 0 ||
			json.Unmarshal([]byte(d.Properties), &properties) != nil {
			return nil, 0, errRecord
		}
		files[i] = File{Name: name, Partition: d.Partition["value"], Bytes: d.Bytes, Checksum: d.Checksum,
			Rows: d.Rows, Properties: properties, Flags: d.Flags, Sequence: e.Sequence, snapshot: e.Snapshot}
		if p, isRange := rangeIn(name); isRange {
			files[i].Partition = p
		}
		for j, lower := range d.Lower {
			files[i].Bounds = append(files[i].Bounds, Bound{lower.Key, lower.Value, d.Upper[j].Value})
		}
	}
	return files, size + len(files)*fileOverhead, err
}

func (t *table) encodeList(list []manifest, r revision) ([]byte, error) {
	records := make([]listRecord, len(list))
	for i, m := range list {
		spec, transform := t.Transform.specOf(m.Partition)
		records[i] = listRecord{Path: m.location + "/" + m.name, Length: m.length, Spec: spec, Sequence: m.Sequence,
			MinSequence: m.minSequence, Snapshot: m.snapshot, AddedFiles: m.added.Files, AddedRows: m.added.Rows,
			ExistingFiles: m.Files - m.added.Files, ExistingRows: m.Rows - m.added.Rows, DataBytes: m.Bytes,
			Flags: m.Flags, Partitions: []summaryRecord{}}
		if transform != Unpartitioned {
			value := binary.LittleEndian.AppendUint32(nil, uint32(m.Partition))
			records[i].Partitions = []summaryRecord{{Lower: value, Upper: value}}
		}
	}
	header := map[string]string{"avro.schema": listSchema, "format-version": "2",
		"snapshot-id": strconv.FormatInt(r.ID, 10), "sequence-number": strconv.FormatInt(r.Sequence, 10)}
	if r.Parent != 0 {
		header["parent-snapshot-id"] = strconv.FormatInt(r.Parent, 10)
	}
	return encodeContainer(listRecords(), header, records)
}

func decodeList(data []byte, table string) ([]manifest, int, error) {
	records, size, err := decodeContainer[listRecord](listRecords(), data)
	list := make([]manifest, len(records))
	for i, r := range records {
		location, name, ok := split(r.Path, table, metadataDir)
		m := manifest{name: name, location: location, length: r.Length, snapshot: r.Snapshot,
			minSequence: r.MinSequence, added: Totals{Files: r.AddedFiles, Rows: r.AddedRows}}
		m.Sequence, m.Flags = r.Sequence, r.Flags
		m.Totals = Totals{r.AddedFiles + r.ExistingFiles, r.AddedRows + r.ExistingRows, r.DataBytes}
		if len(r.Partitions) == 1 && len(r.Partitions[0].Lower) == 4 {
			m.Partition = Partition(int32(binary.LittleEndian.Uint32(r.Partitions[0].Lower)))
		} else if p, isRange := rangeIn(name); isRange {
			m.Partition = p
		}
		if !ok || i > 0 && m.Partition.Compare(list[i-1].Partition) <= 0 {
			return nil, 0, errRecord
		}
		list[i] = m
	}
	return list, 2*size + len(list)*manifestOverhead, err
}
