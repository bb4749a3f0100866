// Package geohash converts between positions on the earth and the scores under which Redis stores them.
//
// A score identifies a cell in a 2^26 by 2^26 grid. It interleaves the bits of the two coordinates.
// The grid does not include the poles.
package geohash

import "math"

const (
	scoreBits    = 26 // bits of a score for each of the two coordinates
	maxLatitude  = 85.05112878
	maxLongitude = 180
	earthRadius  = 6372797.560856 // in meters, as Redis defines it
	radian       = math.Pi / 180  // one degree in radians
)

// A Position is a longitude and a latitude, in degrees.
type Position struct{ Longitude, Latitude float64 }

// IsValid reports whether p is within the limits of longitude and latitude that a geohash can encode.
func (p Position) IsValid() bool {
	return math.Abs(p.Longitude) <= maxLongitude && math.Abs(p.Latitude) <= maxLatitude
}

// An axis divides a range of degrees into 2^bits cells. The range is [-most, +most].
type axis struct {
	most float64
	bits int
}

func (a axis) cells() uint64 { return 1 << a.bits }

func (a axis) cell(degrees float64) uint64 {
	return uint64((degrees + a.most) / (2 * a.most) * float64(a.cells()))
}

// edge returns the coordinate of the lower edge of a cell, in degrees.
func (a axis) edge(cell uint64) float64 { return -a.most + float64(cell)/float64(a.cells())*(2*a.most) }

// center returns the coordinate of the middle of a cell. The cell number comes from bits 0, 2, 4, ... of the score.
//
// The result is capped at a.most, because the score may lie outside the grid: a client can store any score with ZADD.
func (a axis) center(score uint64) float64 {
	cell := uint64(0)
	for i := range 32 {
		cell |= score >> (2 * i) & 1 << i
	}
	return min((a.edge(cell)+a.edge(cell+1))/2, a.most)
}

func interleave(x, y uint64) (code uint64) {
	for i := range 32 {
		code |= (x>>i&1)<<(2*i+1) | (y>>i&1)<<(2*i)
	}
	return code
}

func (p Position) code(mostLatitude float64) uint64 {
	return interleave(axis{maxLongitude, scoreBits}.cell(p.Longitude), axis{mostLatitude, scoreBits}.cell(p.Latitude))
}

// Score returns the sorted set score that encodes the position p.
func (p Position) Score() float64 { return float64(p.code(maxLatitude)) }

// FromScore returns the center of the cell with the given score.
func FromScore(score float64) Position {
	code := uint64(int64(score))
	return Position{axis{maxLongitude, scoreBits}.center(code >> 1), axis{maxLatitude, scoreBits}.center(code)}
}

// Text returns the standard geohash of p. Unlike a score, a standard geohash uses a grid that includes the poles.
// As in Redis, the last digit is always 0.
func (p Position) Text() string {
	const digits = "0123456789bcdefghjkmnpqrstuvwxyz"
	code, text := p.code(90), []byte("00000000000")
	for i := range 10 {
		text[i] = digits[code>>(2*scoreBits-5*(i+1))&31]
	}
	return string(text)
}

// Distance returns the distance between two positions in meters.
func (p Position) Distance(q Position) float64 {
	lat1, lat2 := p.Latitude*radian, q.Latitude*radian
	v := math.Sin((q.Longitude*radian - p.Longitude*radian) / 2)
	u := math.Sin((lat2 - lat1) / 2)
	if v == 0 {
		return earthRadius * math.Abs(lat2-lat1)
	}
	return 2 * earthRadius * math.Asin(math.Sqrt(u*u+math.Cos(lat1)*math.Cos(lat2)*v*v))
}
