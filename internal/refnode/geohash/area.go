package geohash

import (
	"math"
	"slices"
)

// An Area is a circle or a box around a position.
type Area struct {
	Center Position
	IsBox  bool

	// East and North are the distances from the center to the border, in meters. In a circle both are the radius.
	East, North float64
}

// Contains reports whether p is inside the area.
func (a Area) Contains(p Position) bool {
	if !a.IsBox {
		return a.Center.Distance(p) <= a.North
	}
	sameMeridian := Position{a.Center.Longitude, p.Latitude}
	return a.Center.Distance(sameMeridian) <= a.North && sameMeridian.Distance(p) <= a.East
}

// A ScoreRange is the range of sorted set scores, [From, To), for one geohash cell.
type ScoreRange struct{ From, To float64 }

// searchOrder lists the cells in the order in which Redis searches them, as {east, north} offsets from the
// center cell.
var searchOrder = [][2]int{{0, 0}, {0, 1}, {0, -1}, {1, 0}, {-1, 0}, {1, 1}, {-1, 1}, {1, -1}, {-1, -1}}

// Cover returns the score ranges of the cells that Redis searches: up to nine, which cover the area unless it reaches
// over a pole. If a search does not ask for sorting, its results appear in the order of these cells.
func (a Area) Cover() (ranges []ScoreRange) {
	bits := a.gridBits()
	x, y, shift := axis{maxLongitude, bits}, axis{maxLatitude, bits}, 2*(scoreBits-bits)
	east, north := a.reach()
	for _, step := range searchOrder {
		if bits > 1 && (x.skips(a.Center.Longitude, east, step[0]) || y.skips(a.Center.Latitude, north, step[1])) {
			continue
		}
		code := interleave(x.neighbor(a.Center.Longitude, step[0]), y.neighbor(a.Center.Latitude, step[1]))
		if r := (ScoreRange{float64(code << shift), float64((code + 1) << shift)}); !slices.Contains(ranges, r) {
			ranges = append(ranges, r)
		}
	}
	return ranges
}

func (a axis) neighbor(degrees float64, step int) uint64 {
	if step == 0 {
		return a.cell(degrees)
	}
	return (a.cell(degrees) + uint64(step)) % a.cells()
}

// skips reports whether Redis leaves out the neighbor in the direction of `step`, because the range
// [center-reach, center+reach] ends within the cell of `center`.
func (a axis) skips(center, reach float64, step int) bool {
	return (step < 0 && a.edge(a.cell(center)) < center-reach) || (step > 0 && a.edge(a.cell(center)+1) > center+reach)
}

// covers reports whether three adjacent grid cells on this axis contain the whole range [center-reach, center+reach].
// These are the cell that contains `center`, and its two neighbors.
func (a axis) covers(center, reach float64) bool {
	return a.edge(a.neighbor(center, -1)) <= center-reach && a.edge(a.neighbor(center, 1)+1) >= center+reach
}

// reach returns the distances from the center to the border, in degrees. As in Redis, `east` is negative if the area
// reaches over a pole, so that a search there can miss members.
func (a Area) reach() (east, north float64) {
	north = a.North / earthRadius / radian
	return a.East / earthRadius / math.Cos((math.Abs(a.Center.Latitude)+north)*radian) / radian, north
}

// gridBits returns the resolution of the grid in which Redis searches the area. The grid has 2^bits cells on each
// axis.
func (a Area) gridBits() int {
	const halfEquator = 20037726.37
	radius, latitude := a.North, math.Abs(a.Center.Latitude)
	if a.IsBox {
		radius = math.Hypot(a.East, a.North)
	}
	estimate := math.Ceil(math.Log2(halfEquator/radius)) - 1
	for _, polar := range []float64{66, 80} { // geohash cells are narrower near the poles
		if latitude > polar {
			estimate--
		}
	}
	bits := int(min(max(estimate, 1), scoreBits))
	east, north := a.reach()
	if (axis{maxLatitude, bits}).covers(a.Center.Latitude, north) && (axis{maxLongitude, bits}).covers(a.Center.Longitude, east) {
		return bits
	}
	return max(bits-1, 1)
}
