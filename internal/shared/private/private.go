// Package private lets a public package offer functions to our other packages, but not to users. The compiler checks each call.
//
// The public package declares these functions as the exported methods of an unexported empty struct, and embeds a [Door] to
// that struct in one of its public types. The caller passes a value of the public type to [Of].
package private

// A Door leads to the methods of T. Embed it under an unexported alias, and as the first field, where it takes no memory.
type Door[T ~struct{}] struct{}

func (Door[T]) leadsTo(T) {}

// Of returns what is behind the Door of its argument. Only the type of the argument matters, so it can be a nil pointer.
func Of[T ~struct{}](interface{ leadsTo(T) }) T { return T{} }
