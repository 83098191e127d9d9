package canary

func (t *Test) Topics() []string { return t.topics }
