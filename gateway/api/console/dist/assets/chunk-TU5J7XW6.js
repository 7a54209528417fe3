import{g as e,h as r}from"./chunk-LXBGSFY4.js";function c(t){let[o,s]=e(t);return r(()=>{let n=setTimeout(()=>s(t),250);return()=>clearTimeout(n)},[JSON.stringify(t)]),o}export{c as a};
