package hll

// registers contains the values of all registers.
type registers [registerCount]uint8

// mergeFrom merges the HyperLogLog s into the registers, keeping the higher value of each. If s is corrupted, the
// registers may be left partly updated.
func (all *registers) mergeFrom(s []byte) error {
	if IsDense(s) {
		for i := range all {
			all[i] = max(all[i], denseRegister(s, i))
		}
		return nil
	}
	next := 0
	for first, r := range runs(s) {
		if next = first + r.length; next > registerCount {
			return ErrCorrupted
		}
		for i := first; i < next; i++ {
			all[i] = max(all[i], r.value)
		}
	}
	if next != registerCount {
		return ErrCorrupted
	}
	return nil
}

const denseSize = headerSize + registerCount*6/8

// denseRegister returns the value of the register i of a dense string. Four registers share
// three bytes; the first register uses the lowest bits.
func denseRegister(s []byte, i int) uint8 {
	four := s[headerSize+i/4*3:]
	return uint8((uint32(four[0]) | uint32(four[1])<<8 | uint32(four[2])<<16) >> (i % 4 * 6) & 0x3f)
}

// setDense raises register i of a dense string to at least the given rank. It reports whether the register has
// changed.
func setDense(s []byte, i int, rank uint8) (changed bool) {
	old := denseRegister(s, i)
	if old >= rank {
		return false
	}
	four := s[headerSize+i/4*3:]
	change := uint32(old^rank) << (i % 4 * 6)
	four[0] ^= byte(change)
	four[1] ^= byte(change >> 8)
	four[2] ^= byte(change >> 16)
	return true
}

// toDense converts s to the dense encoding. In the header, only the encoding changes.
func toDense(s []byte) ([]byte, error) {
	if IsDense(s) {
		return s, nil
	}
	var all registers
	if err := all.mergeFrom(s); err != nil {
		return s, err
	}
	dense := make([]byte, denseSize)
	copy(dense, s[:headerSize])
	dense[encodingAt] = denseEncoding
	for i, rank := range all {
		setDense(dense, i, rank)
	}
	return dense, nil
}

// Dense converts s, which must be a valid HyperLogLog, to the dense encoding.
func Dense(s []byte) ([]byte, error) {
	if IsDense(s) {
		return s, nil
	}
	return toDense(s)
}

// Registers returns the registers of a dense HyperLogLog.
func Registers(s []byte) []uint8 {
	var all registers
	for i := range all {
		all[i] = denseRegister(s, i)
	}
	return all[:]
}
