// The pages of QUEUE.LIST and its like. Only the page in view is read.
import { runIn } from "./api.js";
import { actions, button } from "./parts.js";

export class Pager {
  #afters = [""]; // of each page up to the one in view
  #next = null;

  // `command` is a word, or the first words. Not every command takes a prefix.
  constructor(command, length, prefix) {
    Object.assign(this, { command, length, prefix });
  }

  async read() {
    const after = this.#afters.at(-1);
    const prefix = this.prefix === undefined ? [] : ["PREFIX", this.prefix];
    const words = [...[this.command].flat(), ...prefix, "AFTER", after, "COUNT", this.length + 1];
    const found = await runIn(0)(...words);
    if (after === this.#afters.at(-1))
      this.#next = found.length > this.length ? found[this.length - 1].name : null;
    return found.slice(0, this.length);
  }

  // `refresh` reads the page that was chosen.
  buttons(noun, refresh) {
    const isFirst = this.#afters.length === 1;
    const turn = (afters) => () => {
      this.#afters = afters;
      this.#next = null;
      return refresh();
    };
    if (isFirst && this.#next === null) return null;
    return actions(
      button("Previous", turn(this.#afters.slice(0, -1)), {
        label: `Previous ${noun}`,
        off: isFirst,
      }),
      button("Next", turn([...this.#afters, this.#next]), {
        label: `Next ${noun}`,
        off: this.#next === null,
      }),
    );
  }
}
