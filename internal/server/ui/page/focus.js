// @ts-check
// Keeps the keyboard's focus in place. A browser drops the focus when its control is disabled or removed.

import { scheduleRender } from "./state.js";

/**
 * Runs an action that disables or removes the focused control, and then focuses the control's successor.
 * If the user has focused something else in the meantime, the focus stays there.
 * @param {() => unknown} action
 * @param {() => ?HTMLElement} findSuccessor Called after the result of the action has been rendered.
 * @returns {Promise<void>}
 */
export async function keepFocus(action, findSuccessor) {
  const usesKeyboard = document.activeElement.matches(":focus-visible");

  await action();
  scheduleRender();
  await new Promise((resolve) => requestAnimationFrame(resolve));

  const isLost = document.activeElement.matches("body, :disabled");
  if (isLost) findSuccessor()?.focus({ preventScroll: !usesKeyboard });
}

/**
 * Like keepFocus. The successor is the same control if it is still usable, and otherwise the first button near it.
 * @type {(action: () => unknown) => Promise<void>}
 */
export function keepFocusNearby(action) {
  const control = /** @type {HTMLElement} */ (document.activeElement);
  const surroundings = [control.parentElement, control.closest("section")];
  if (control === document.body) return keepFocus(action, () => null); // Safari does not focus a clicked button.

  return keepFocus(action, () => {
    const candidates = [control, ...surroundings.map((element) => element?.querySelector("button:enabled"))];
    return /** @type {HTMLElement} */ (candidates.find((element) => element?.isConnected && !element.matches(":disabled")));
  });
}
