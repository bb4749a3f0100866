package rdb

// lzfRatio is the maximum compression ratio of LZF: a reference of 3 bytes can represent 264
// bytes.
const lzfRatio = 264 / 3

// decompress decompresses LZF data. It returns false if the output does not have the given size.
//
// The input consists of two kinds of elements:
//   - A literal begins with a byte n < 32. The next n+1 bytes are copied to the output.
//   - A back reference repeats length+2 bytes of the output, starting distance+1 bytes before its end. The distance
//     has 13 bits, and the length has 3 bits. If the length is 7, the next input byte is added to it.
func decompress(src []byte, size int) (dst []byte, ok bool) {
	dst = make([]byte, 0, size)
	for ok = true; ok && len(src) > 0; ok = ok && len(dst) <= size {
		if src[0] < 32 {
			dst, src, ok = literals(dst, src)
		} else {
			dst, src, ok = reference(dst, src)
		}
	}
	return dst, ok && len(dst) == size
}

// literals decodes the LZF literal (a run of uncompressed bytes) at the start of src, and appends its
// bytes to dst.
func literals(dst, src []byte) (_, rest []byte, ok bool) {
	end := 1 + int(src[0]) + 1
	if end > len(src) {
		return nil, nil, false
	}
	return append(dst, src[1:end]...), src[end:], true
}

// reference decodes the back reference at the start of src, and appends the referenced bytes to dst.
func reference(dst, src []byte) (_, rest []byte, ok bool) {
	n, high := int(src[0]>>5), int(src[0]&0x1f)<<8
	src = src[1:]
	if n == 7 && len(src) > 0 {
		n, src = n+int(src[0]), src[1:]
	}
	if len(src) == 0 {
		return nil, nil, false
	}
	back := high + int(src[0]) + 1
	if back > len(dst) {
		return nil, nil, false
	}
	for range n + 2 { // copy byte by byte, because the reference may include bytes that this loop has just appended
		dst = append(dst, dst[len(dst)-back])
	}
	return dst, src[1:], true
}
