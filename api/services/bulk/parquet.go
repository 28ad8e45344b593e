package bulk

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/tidwall/gjson"
)

// columns maps the paths in a table, such as name.given, to their types.
type columns map[string]valueTypes

// valueTypes is the set of JSON types seen at a path. The bits are stored.
type valueTypes uint8

const (
	holdsText valueTypes = 1 << iota
	holdsNumber
	holdsBool
	holdsList
)

const (
	// maxColumns bounds a table, and maxPathBytes a column's name, because submitted resources may nest deeply. The
	// manifest warns of values that are omitted for either limit.
	maxColumns, maxPathBytes = 1000, 120
	// groupBytes is the input size of a row group, which is buffered in memory.
	groupBytes = 16 << 20
)

// leaves calls visit for each scalar with its path, and whether it is inside an array.
func leaves(v gjson.Result, path []byte, listed bool, visit func(path []byte, listed bool, value gjson.Result)) {
	if v.Type != gjson.JSON {
		if v.Type != gjson.Null && len(path) > 1 {
			visit(path[1:], listed, v)
		}
		return
	}
	list := v.IsArray()
	v.ForEach(func(name, item gjson.Result) bool {
		if list {
			leaves(item, path, true, visit)
		} else {
			leaves(item, append(append(path, '.'), name.Str...), listed, visit)
		}
		return true
	})
}

// addColumns adds the columns of one more resource to a segment, and notes the limits that keep any out.
func (s *segment) addColumns(resource []byte) {
	if s.Columns == nil {
		s.Columns = columns{}
	}
	leaves(gjson.ParseBytes(resource), make([]byte, 0, maxPathBytes), false, func(path []byte, listed bool, value gjson.Result) {
		met := holdsBool
		switch value.Type {
		case gjson.String:
			met = holdsText
		case gjson.Number:
			met = holdsNumber
		}
		if listed {
			met |= holdsList
		}
		switch had := s.Columns[string(path)]; {
		case had|met == had:
		case len(path) > maxPathBytes:
			s.PathTooLong = true
		case had == 0 && len(s.Columns) >= maxColumns:
			s.TooManyColumns = true
		default:
			s.Columns[string(path)] = had | met
		}
	})
}

// parquetWarnings returns a warning for each table of a job that omits values, and for each limit that causes it.
func parquetWarnings(segments []segment) (warnings []string) {
	files := filesOf(segments)
	var table columns
	for i, f := range files {
		if f.list != outputList {
			continue
		}
		if i == 0 || files[i-1].resourceType != f.resourceType { // files are sorted by type
			table = columnsOf(files, f.resourceType)
		}
		warn := func(format string, limit int) {
			warning := fmt.Sprintf("The Parquet table of "+f.resourceType+" omits values: "+format+
				". Export NDJSON to get them, or choose fewer elements with _elements", limit)
			if !slices.Contains(warnings, warning) {
				warnings = append(warnings, warning)
			}
		}
		for _, s := range f.segments {
			omits := s.TooManyColumns
			for path := range s.Columns {
				omits = omits || table[path] == 0
			}
			if omits {
				warn("a table has at most %d columns", maxColumns)
			}
			if s.PathTooLong {
				warn("the path of a column has at most %d bytes", maxPathBytes)
			}
		}
	}
	return warnings
}

// columnsOf returns the union of the columns in all files of a type, so that they share a schema.
func columnsOf(files []file, resourceType string) columns {
	all := columns{}
	for _, f := range files {
		for _, s := range f.segments {
			for _, path := range slices.Sorted(maps.Keys(s.Columns)) {
				if s.Type == resourceType && (all[path] != 0 || len(all) < maxColumns) {
					all[path] |= s.Columns[path]
				}
			}
		}
	}
	return all
}

// writeParquet converts NDJSON to Parquet. A column with mixed types becomes a string column.
func writeParquet(to io.Writer, lines *bufio.Reader, of columns) error {
	fields := parquet.Group{}
	for path, h := range of {
		node := parquet.String()
		switch h &^ holdsList {
		case holdsNumber:
			node = parquet.Leaf(parquet.DoubleType)
		case holdsBool:
			node = parquet.Leaf(parquet.BooleanType)
		}
		fields[path] = parquet.Optional(node)
		if h&holdsList != 0 {
			fields[path] = parquet.List(node)
		}
	}
	schema := parquet.NewSchema("resource", fields)
	place := map[string]int{}
	for i, path := range schema.Columns() {
		place[path[0]] = i
	}
	w := parquet.NewWriter(to, schema, parquet.Compression(&parquet.Snappy), parquet.PageBufferSize(32<<10))
	values, row, grouped := make([][]parquet.Value, len(of)), parquet.Row{}, 0
	for {
		line, err := lines.ReadBytes('\n')
		if err == io.EOF {
			return w.Close()
		} else if err != nil {
			return err
		}
		leaves(gjson.ParseBytes(line), make([]byte, 0, maxPathBytes), false, func(path []byte, _ bool, v gjson.Result) {
			i, known := place[string(path)]
			h := of[string(path)]
			if !known || h&holdsList == 0 && len(values[i]) > 0 {
				return
			}
			value := parquet.ByteArrayValue([]byte(v.String()))
			switch h &^ holdsList {
			case holdsNumber:
				value = parquet.DoubleValue(v.Num)
			case holdsBool:
				value = parquet.BooleanValue(v.Bool())
			}
			values[i] = append(values[i], value.Level(min(len(values[i]), 1), 1, i))
		})
		row = row[:0]
		for i, met := range values {
			row, values[i] = append(row, met...), met[:0]
			if len(met) == 0 {
				row = append(row, parquet.NullValue().Level(0, 0, i))
			}
		}
		if _, err := w.WriteRows([]parquet.Row{row}); err != nil {
			return err
		}
		if grouped += len(line); grouped >= groupBytes {
			if grouped, err = 0, w.Flush(); err != nil {
				return err
			}
		}
	}
}
