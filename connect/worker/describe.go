package worker

import "context"

// Describe implements rest.Worker.
func (a *api) Describe(ctx context.Context, props map[string]string) (notes []string, _ error) {
	expanded, err := a.expand(props)
	if err != nil {
		return nil, err
	}
	hidden := secrets{worker: &a.own}
	hidden.learn(a.providers, props, expanded)
	err = recoverPanic(func() error {
		class, err := a.plugins.Connector(expanded["connector.class"])
		if err != nil || class.Source == nil || class.Source.Describe == nil {
			return err
		}
		c, err := class.Config().Parse(expanded)
		if err == nil {
			notes, err = class.Source.Describe(ctx, c)
		}
		return err
	})
	for i, note := range notes {
		notes[i] = hidden.hide(note)
	}
	return notes, hidden.hideIn(err)
}
