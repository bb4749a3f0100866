package collection

// A List is a sequence that grows and shrinks at both ends in amortized constant time.
type List struct {
	buffer []string
	first  int // index of the first element in buffer; earlier positions are unused
	bytes  int
}

// NewList returns a list that owns the given slice.
func NewList(elements []string) *List { return &List{buffer: elements, bytes: totalLength(elements)} }

// Len returns the number of elements.
func (l *List) Len() int { return len(l.Elements()) }

// Elements returns all elements, without copying them. A caller that modifies the slice must pass it to Replace
// afterwards. The slice is valid until the list changes.
func (l *List) Elements() []string {
	if l == nil {
		return nil
	}
	return l.buffer[l.first:]
}

// Replace makes the given slice the new contents of the list. The list takes ownership of the slice.
func (l *List) Replace(elements []string) { *l = *NewList(elements) }

// PushFront adds an element before the first one.
func (l *List) PushFront(element string) {
	if l.first == 0 {
		l.grow()
	}
	l.first--
	l.buffer[l.first] = element
	l.bytes += len(element)
}

// PushBack adds an element after the last one.
func (l *List) PushBack(element string) {
	if len(l.buffer) == cap(l.buffer) {
		l.grow()
	}
	l.buffer = append(l.buffer, element)
	l.bytes += len(element)
}

// grow moves the elements to a buffer with free space at both ends.
func (l *List) grow() {
	free := l.Len()/2 + 1
	l.buffer, l.first = append(make([]string, free, l.Len()+2*free), l.Elements()...), free
}

// Keep removes all elements outside the half-open range [from, to).
func (l *List) Keep(from, to int) {
	l.bytes -= totalLength(l.Elements()[:from]) + totalLength(l.Elements()[to:])
	clear(l.Elements()[:from])
	clear(l.Elements()[to:])
	l.buffer, l.first = l.buffer[:l.first+to], l.first+from
}

// Set replaces the element with index i.
func (l *List) Set(i int, element string) {
	l.bytes += len(element) - len(l.Elements()[i])
	l.Elements()[i] = element
}

// Bytes returns the size of all elements.
func (l *List) Bytes() int { return l.bytes }

func totalLength(elements []string) (n int) {
	for _, element := range elements {
		n += len(element)
	}
	return n
}
