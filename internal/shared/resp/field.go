package resp

// Field looks up a name in a reply as go-redis decodes it: in a RESP3 map, or in a RESP2 list of names and values. It returns
// nil if the name is missing.
func Field(m any, name string) any {
	switch m := m.(type) {
	case map[any]any:
		return m[name]
	case []any:
		for i := 0; i+1 < len(m); i += 2 {
			if m[i] == name {
				return m[i+1]
			}
		}
	}
	return nil
}
