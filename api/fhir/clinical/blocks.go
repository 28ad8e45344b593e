package clinical

import (
	"slices"
	"strings"
)

// Block is a paragraph, which has Text, or a table.
type Block struct {
	Text string
	// Head has no cells unless the table starts with headings.
	Head Row
	Rows []Row
	// lines are those of a paragraph.
	lines []line
}

// Row is a row of a table. Cells includes the empty ones. A table within a cell becomes that cell's text.
type Row struct {
	Cells []string
	lines []line
}

// struckCell stands for a cell all of whose text is struck out, so that its row is not read as complete.
const struckCell = "(struck-out text left out)"

// layout is the state with which a narrativeReader arranges its lines in blocks.
type layout struct {
	// placed counts the lines that belong to a block.
	placed int
	// cells are the finished cells of the current row, and cell is the text since.
	cells      []string
	cell       strings.Builder
	cellStruck bool
	// inRow is set from a row's first cell, and inTable while the last block takes further rows.
	inRow, inTable bool
}

// takeLines returns the lines since the last paragraph or row.
func (r *narrativeReader) takeLines() []line {
	lines := r.lines[r.placed:]
	r.placed = len(r.lines)
	return lines
}

// endParagraph follows the end of a line.
func (r *narrativeReader) endParagraph() {
	if r.inRow {
		r.cell.WriteByte(' ')
		return
	}
	r.cell.Reset()
	if lines := r.takeLines(); len(lines) > 0 {
		r.Blocks, r.inTable = append(r.Blocks, Block{Text: joinLines(lines), lines: lines}), false
	}
}

func (r *narrativeReader) startCell(nested bool) {
	if r.inRow && !nested {
		r.endCell()
	}
	r.cell.WriteByte(' ')
	r.inRow, r.cellStruck = true, r.cellStruck && nested
}

func (r *narrativeReader) endCell() {
	text := tidy(r.cell.String())
	if text == "" && r.cellStruck {
		text = struckCell
	}
	r.cells = append(r.cells, text)
	r.cell.Reset()
}

// addBoundary handles the start or end tag of a block element that is in no nested table.
func (r *narrativeReader) addBoundary(name string) {
	if name == "tr" || name == "table" {
		r.endRow()
		r.inTable = r.inTable && name == "tr"
	}
}

// endRow adds the current row to its table, unless it has no text.
func (r *narrativeReader) endRow() {
	if !r.inRow {
		return
	}
	r.endCell()
	row := Row{r.cells, r.takeLines()}
	r.cells, r.inRow = nil, false
	isBody := func(l line) bool { return !l.heading && !(l.firstRow && l.isHeading()) }
	switch {
	case len(row.lines) == 0:
		return
	case !slices.ContainsFunc(row.lines, isBody):
		r.Blocks = append(r.Blocks, Block{Head: row})
	case r.inTable:
		table := &r.Blocks[len(r.Blocks)-1]
		table.Rows = append(table.Rows, row)
	default:
		r.Blocks = append(r.Blocks, Block{Rows: []Row{row}})
	}
	r.inTable = true
}

// cell returns a row's cell in the column with a heading, or "".
func (b Block) cell(row Row, heading string) string {
	if len(row.Cells) != len(b.Head.Cells) {
		return ""
	}
	for i, name := range b.Head.Cells {
		if strings.EqualFold(name, heading) && row.Cells[i] != struckCell {
			return row.Cells[i]
		}
	}
	return ""
}
