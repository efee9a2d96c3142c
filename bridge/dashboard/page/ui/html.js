// Preact and htm with types, and state that several components share. index.html loads the libraries.

const { preact, preactHooks: hooks, htm } = /** @type {any} */ (globalThis);

/** @typedef {any} View what a component returns */

/** @type {(strings: TemplateStringsArray, ...values: any[]) => View} */
export const html = htm.bind(preact.h);
/** @type {(view: View, parent: Element) => void} */
export const render = preact.render;
/** @type {<T>(initial: T | (() => T)) => [T, (next: T | ((old: T) => T)) => void]} */
export const useState = hooks.useState;
/** @type {(effect: () => void | (() => void), inputs?: unknown[]) => void} */
export const useEffect = hooks.useEffect;
/** @type {typeof useEffect} */
export const useLayoutEffect = hooks.useLayoutEffect;
/** @type {<T>(compute: () => T, inputs: unknown[]) => T} */
export const useMemo = hooks.useMemo;
/** @type {<T = any>(initial?: T) => {current: T}} */
export const useRef = hooks.useRef;

let ids = 0;
/** @returns {string} an id for an element */
export const useId = () => useMemo(() => `id${++ids}`, []);

/** @template T @typedef {{value: T, set: (value: T) => void, use: () => T}} Store */
/** @template T @param {T} initial @returns {Store<T>} a value. A component that calls `use` follows its changes. */
export function store(initial) {
  /** @type {Set<(value: T) => void>} */
  const users = new Set();
  /** @type {Store<T>} */
  const s = {
    value: initial,
    set(value) {
      s.value = value;
      for (const update of users) update(value);
    },
    use() {
      const [, update] = useState(s.value);
      useLayoutEffect(() => {
        users.add(update);
        update(s.value);
        return () => { users.delete(update); };
      }, []);
      return s.value;
    },
  };
  return s;
}

/** @template T @param {T} value @param {number} ms @returns {T} the value once it has stayed the same for so long */
export function useSettled(value, ms) {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), ms);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}
