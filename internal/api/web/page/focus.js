// Keeps the keyboard's place while the page changes.

/**
 * Remembers where an element is.
 * @param {Element | null} element
 * @returns {() => void} gives the focus back to it, or to the nearest control if it is gone
 */
export function placeOf(element) {
  /** @type {HTMLElement[]} */
  const around = [];
  for (let e = element; e instanceof HTMLElement && e !== document.body; e = e.parentElement) around.push(e);

  return () => {
    const controls = around.flatMap((e) => [...(e === element ? [e] : e.querySelectorAll("button, a"))]);
    const nearest = controls.find((e) => e.isConnected && e.checkVisibility());
    if (nearest instanceof HTMLElement) nearest.focus({ preventScroll: true });
  };
}
