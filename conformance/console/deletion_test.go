package console

import "testing"

func TestDeletingAProtectedInternalTopic(t *testing.T) {
	kafka, web, _ := up(t)
	create(t, client(t, kafka), "app-sums-changelog", 1, map[string]*string{"deletion.protection.enable": new("true")})
	p := open(t, web)
	p.visit("/topics/app-sums-changelog")
	p.see("There are no records")
	p.click("More actions")
	p.click("Delete topic")
	p.see("cannot restore its state store")
	p.fill("Type app-sums-changelog to confirm", "app-sums-changelog")
	p.click("Delete topic")
	p.see("has deletion.protection.enable=true")
}
