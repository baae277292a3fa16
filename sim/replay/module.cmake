module(COLD DEPS base)
embed_text(asterias_sim_replay sim/replay/page.html sim/replay/page.h replay::page_template)
