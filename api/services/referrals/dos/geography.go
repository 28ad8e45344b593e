package dos

import (
	"iter"
	"math"

	"vertebra/api/framework/directory"
)

// KMPerMile converts miles to kilometres.
const KMPerMile = 1.609344

const (
	earthRadiusKM    = 6371
	radiansPerDegree = math.Pi / 180
	millimetresPerKM = 1e6
	// A cell of the grid measures about 11 by 13 km in England.
	rowsPerDegree, columnsPerDegree = 10, 5
	gridColumns                     = 360 * columnsPerDegree
)

// point is a position as a unit vector.
type point [3]float64

func pointOf(p directory.Position) point {
	sinLat, cosLat := math.Sincos(p.Latitude * radiansPerDegree)
	sinLon, cosLon := math.Sincos(p.Longitude * radiansPerDegree)
	return point{cosLat * cosLon, cosLat * sinLon, sinLat}
}

// millimetresTo returns the great-circle distance. It is a whole number so that floating-point noise, which differs
// between processors, does not break ties or move a cursor.
func (p point) millimetresTo(q point) uint64 {
	x, y, z := p[0]-q[0], p[1]-q[1], p[2]-q[2]
	angle := 2 * math.Asin(min(1, math.Sqrt(x*x+y*y+z*z)/2))
	return uint64(math.Round(angle * earthRadiusKM * millimetresPerKM))
}

// cell numbers the cells of the grid row by row.
type cell int32

// nowhere is the cell of the services without a position.
const nowhere cell = -1

func rowOf(latitude float64) int { return int((min(max(latitude, -90), 90) + 90) * rowsPerDegree) }

// columnOf accepts longitudes from -360. cellAt wraps its result around.
func columnOf(longitude float64) int { return int((longitude + 360) * columnsPerDegree) }

func cellAt(row, column int) cell { return cell(row*gridColumns + column%gridColumns) }

// box is a rectangle of cells.
type box struct{ row, rows, column, columns int }

// boxAround returns a box that contains every position within a distance of p.
func boxAround(p directory.Position, km float64) box {
	const marginKM = 0.001 // covers the rounding of distances
	angle := (km + marginKM) / earthRadiusKM
	height := angle / radiansPerDegree
	b := box{row: rowOf(p.Latitude - height), columns: gridColumns}
	b.rows = rowOf(p.Latitude+height) - b.row + 1
	if math.Abs(p.Latitude)+height < 90 { // otherwise the circle contains a pole
		width := math.Asin(min(1, math.Sin(angle)/math.Cos(p.Latitude*radiansPerDegree))) / radiansPerDegree
		b.column = columnOf(p.Longitude - width)
		b.columns = columnOf(p.Longitude+width) - b.column + 1
	}
	return b
}

func (b box) contains(c cell) bool {
	row, column := int(c)/gridColumns, int(c)%gridColumns
	return c != nowhere && row >= b.row && row < b.row+b.rows && (column-b.column+2*gridColumns)%gridColumns < b.columns
}

// grid holds listings by cell. It has no empty cells.
type grid map[cell][]*listing

// within yields the listings of each cell in a box, or of all cells if b is nil.
func (g grid) within(b *box) iter.Seq[[]*listing] {
	return func(yield func([]*listing) bool) {
		if b == nil || len(g) < b.rows*b.columns {
			for c, listings := range g {
				if (b == nil || b.contains(c)) && !yield(listings) {
					return
				}
			}
			return
		}
		for i := range b.rows * b.columns {
			if !yield(g[cellAt(b.row+i/b.columns, b.column+i%b.columns)]) {
				return
			}
		}
	}
}
