// Evaluates to a list of the visible texts whose contrast is too low. See Browser.CheckContrast.
(() => {
  const MIN_CONTRAST = 4.5;
  /** Returns the colors in a computed value, each as red, green, blue and alpha. */
  const colorsIn = (value) => [...value.matchAll(/rgba?\((.*?)\)/g)].map((match) => [...match[1].split(",").map(Number), 1].slice(0, 4));
  const blend = (top, below, opacity = 1) => below.slice(0, 3).map((x, i) => x + (top[i] - x) * top[3] * opacity);

  function luminance(color) {
    const [red, green, blue] = color.map((x) => (x / 255 <= 0.04045 ? x / 255 / 12.92 : ((x / 255 + 0.055) / 1.055) ** 2.4));
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
  }

  /** Returns the colors that can be behind an element's text. A gradient adds one for each of its stops. */
  function backgrounds(element) {
    if (!element) return [[255, 255, 255]];
    const style = getComputedStyle(element), [color] = colorsIn(style.backgroundColor), stops = colorsIn(style.backgroundImage);
    const plain = (color[3] === 1 ? [color] : backgrounds(element.parentElement)).map((below) => blend(color, below));
    return stops.length ? stops.flatMap((stop) => plain.map((below) => blend(stop, below))) : plain;
  }

  const opacityOf = (element) => (element ? getComputedStyle(element).opacity * opacityOf(element.parentElement) : 1);
  const problems = new Set();
  for (const element of document.querySelectorAll("body *")) {
    const text = [...element.childNodes].filter((node) => node instanceof Text).map((node) => node.data).join("").trim();
    if (!text || !element.checkVisibility({ visibilityProperty: true, opacityProperty: true }) || element.closest(":disabled")) continue;
    const [color] = colorsIn(getComputedStyle(element).color);
    for (const background of backgrounds(element)) {
      const pair = [luminance(blend(color, background, opacityOf(element))) + 0.05, luminance(background) + 0.05];
      const contrast = Math.max(...pair) / Math.min(...pair);
      if (contrast < MIN_CONTRAST) problems.add(`${location.search}: contrast ${contrast.toFixed(2)} of <${element.localName}> "${text}"`);
    }
  }
  return [...problems];
})();
