import{a}from"./chunk-7RMMK43B.js";export{a as createBucket};
