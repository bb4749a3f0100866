package engine

var zpopCommands = map[string]handler{
	"zpopmin": func(c *cmd) error { return c.zpop(false) },
	"zpopmax": func(c *cmd) error { return c.zpop(true) },
}

// popMembers removes up to n members and returns them in the order of removal. It starts at the lowest score, or at
// the highest if `greatest` is true.
func (c *cmd) popMembers(key string, greatest bool, n int64) ([]member, error) {
	z, err := lookup[sortedSet](c, key)
	taken := span{z, 0, z.Len()}.part(0, n, greatest).members(greatest)
	c.remove(key, z, taken, choose(greatest, "zpopmax", "zpopmin"))
	return taken, err
}

func (c *cmd) zpop(greatest bool) error {
	n, counted := int64(1), len(c.args) == 3
	if len(c.args) > 3 {
		return errSyntax
	}
	if counted {
		var err error
		if n, err = c.intFrom(2, 0, errPositive); err != nil {
			return err
		}
	}
	taken, err := c.popMembers(c.args[1], greatest, n)
	switch {
	case err != nil:
		return err
	case counted:
		return c.withScores(taken)
	case len(taken) == 0:
		return c.bulkArray(nil)
	}
	c.array(2)
	_ = c.bulk(taken[0].Name)
	return c.double(taken[0].Score)
}
